# SPDX-License-Identifier: PostgreSQL
"""An application on Django, without retries. ReplayClients.pm describes the arguments and the output."""
import itertools
import os
import random
import sys
import threading
import time

import django
from django.conf import settings
from django.db import connections, models, transaction

stop_file, *sessions = sys.argv[1:]
settings.configure(USE_TZ=True, DATABASES={"default": {}} | {session: {
    "ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": session.split(":")[2], "NAME": "postgres",
    "USER": "app", "CONN_MAX_AGE": None} for session in sessions})
django.setup()


def model(table, **fields):
    meta = type("Meta", (), {"app_label": "bank", "db_table": table})
    return type(table, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})


Account = model("accounts", balance=models.IntegerField())
Entry = model("entries", ref=models.TextField(primary_key=True), account=models.IntegerField())
Order = model("orders", id=models.BigAutoField(primary_key=True), ref=models.TextField())


def pause():
    time.sleep(random.uniform(0, 0.25))


def deposit(session, ref, seen, changed):
    accounts = Account.objects.using(session)
    accounts.get(id=seen)
    account = accounts.select_for_update().get(id=changed)
    pause()
    account.balance += 1
    account.save()
    Entry.objects.using(session).create(ref=ref, account=changed)
    return changed


def order(session, ref):
    key = Order.objects.using(session).create(ref=ref).id
    pause()
    with connections[session].cursor() as cursor:
        cursor.execute("INSERT INTO lines (order_id) VALUES (%s) RETURNING id", [key])
        return f"{key}/{cursor.fetchone()[0]}"


def run(session):
    number, kind, _ = session.split(":")
    for count in itertools.takewhile(lambda _: not os.path.exists(stop_file), itertools.count()):
        ref = f"{number}-{count}"
        accounts = [int(number) if kind == "own" else random.randrange(10) for _ in range(2)]
        try:
            with transaction.atomic(using=session):
                result = order(session, ref) if kind == "keys" else deposit(session, ref, *accounts)
                pause()
            os.write(1, f"ok {ref} {result}\n".encode())
        except django.db.Error as error:
            state = getattr(error.__cause__, "pgcode", None) or getattr(error.__cause__, "sqlstate", "none")
            os.write(1, f"error {ref} {state} {error!r}\n".encode())
        pause()


for each in sessions:
    threading.Thread(target=run, args=[each]).start()
