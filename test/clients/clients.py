# SPDX-License-Identifier: PostgreSQL
"""Writes through Django's ORM or through psycopg 3. SoakClients.pm describes the arguments and the output."""
import itertools
import os
import random
import sys
import threading
import time
from typing import Any, Callable

name, port, sessions, pause_ms, stop_file, reads = sys.argv[1:]
ids = itertools.count(1)
last_acknowledged = 0


def report(*words: object) -> None:
    os.write(1, (" ".join(" ".join(map(str, words)).split()) + "\n").encode())


def read(connection: Any) -> None:
    if reads == "1" and last_acknowledged:
        connection.cursor().execute("SELECT 1 / count(*) FROM own_rows WHERE id = %s", (last_acknowledged,))


def django_session() -> Callable[[int], None]:
    from django.db import connection, transaction

    def write(number: int) -> None:
        try:
            read(connection)
            if number % 2:
                Written.objects.create(id=number, part=0)
                return
            with transaction.atomic():
                Written.objects.create(id=number, part=1)
                time.sleep(0.002)
                Written.objects.create(id=number, part=2)
        finally:
            connection.close_if_unusable_or_obsolete()  # as Django does after each request

    return write


def psycopg_session() -> Callable[[int], None]:
    import psycopg
    insert = "INSERT INTO written (id, part) VALUES (%s, %s)"
    connection: Any = None

    def write(number: int) -> None:
        nonlocal connection
        if connection is None or connection.closed:
            connection = psycopg.connect(f"host=127.0.0.1 port={port} user=app dbname=postgres", autocommit=True)
            connected(connection)
        read(connection)
        if number % 2:
            connection.execute(insert, (number, 0))
            return
        with connection.transaction():
            connection.execute(insert, (number, 1))
            time.sleep(0.002)
            connection.execute(insert, (number, 2))

    return write


def connected(connection: Any, **_: object) -> None:
    report("connect")
    connection.cursor().execute(f"SET app.client = '{name}'")


def run() -> None:
    global last_acknowledged
    write = django_session() if name == "django" else psycopg_session()
    while not os.path.exists(stop_file):
        number = next(ids)
        try:
            write(number)
            last_acknowledged = number
            report("ok", number)
        except Exception as error:
            states = (getattr(each, key, None) for each in (error, error.__cause__) for key in ("sqlstate", "pgcode"))
            report("error", number, next(filter(None, states), "none"), error)
        time.sleep(random.uniform(0, 2 * int(pause_ms)) / 1000)


if name == "django":
    import django
    from django.conf import settings
    from django.db import models
    from django.db.backends.signals import connection_created

    settings.configure(USE_TZ=True, DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": port, "NAME": "postgres",
        "USER": "app", "CONN_MAX_AGE": None}})
    django.setup()
    connection_created.connect(connected)

    class Written(models.Model):
        id = models.BigIntegerField(primary_key=True)  # Django needs one; the table has no key
        part = models.IntegerField()

        class Meta:
            app_label = "soak"
            db_table = "written"

threads = [threading.Thread(target=run) for _ in range(int(sessions))]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
