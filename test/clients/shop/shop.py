# SPDX-License-Identifier: PostgreSQL
"""An application on asyncpg, psycopg 3 or Django. MigratingClients.pm describes the arguments and the output."""
import asyncio
import sys
from typing import Any, Callable

name, port = sys.argv[1:]
url = f"postgresql://app@127.0.0.1:{port}/postgres"
Actions = list[Callable[[int], object]]


def asyncpg_actions() -> Actions:
    import asyncpg
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    pool = loop.run_until_complete(asyncpg.create_pool(url))

    async def fetch(text: str, *values: object) -> object:
        async with pool.acquire() as connection:  # which resets the settings afterwards
            await connection.execute(f"SET search_path = {name}")
            if not text.startswith("UPDATE"):
                return await connection.fetch(text, *values)
            async with connection.transaction():
                return await connection.fetch(text, *values)

    def run(text: str, *values: object) -> object:
        return loop.run_until_complete(fetch(text, *values))

    return [
        lambda key: run("INSERT INTO item (id, amount, email, name) VALUES ($1, $2, $3, $4)", key, 42, "a@b", "Ann"),
        lambda key: run("SELECT * FROM item WHERE id = $1", key),
        lambda key: run("UPDATE item SET amount = amount + $1 WHERE id = $2 RETURNING amount::text", 1, key),
    ]


def psycopg_actions() -> Actions:
    import psycopg
    connection = psycopg.connect(url)

    def run(text: str, *values: object) -> object:
        with connection.transaction():
            connection.execute(f"SET LOCAL search_path = {name}")
            cursor = connection.execute(text, values)
            return cursor.description and ([column.name for column in cursor.description], cursor.fetchall())

    return [
        lambda key: run("INSERT INTO item (id, amount, email, name) VALUES (%s, %s, %s, %s)", key, 42, "a@b", "Ann"),
        lambda key: run("SELECT * FROM item WHERE id = %s", key),
        lambda key: run("UPDATE item SET amount = amount + %s WHERE id = %s RETURNING amount::text", 1, key),
    ]


def django_actions() -> Actions:
    import django
    from django.conf import settings
    from django.db import connection, models, transaction
    settings.configure(USE_TZ=True, DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": port, "NAME": "postgres",
        "USER": "app"}})
    django.setup()
    connection.cursor().execute(f"SET search_path = {name}")

    class Item(models.Model):
        amount = models.BigIntegerField()
        email = models.TextField()
        name = models.TextField()

        class Meta:
            app_label = "shop"
            db_table = "item"

    items: Any = Item.objects
    return [
        lambda key: items.create(id=key, amount=42, email="a@b", name="Ann"),
        lambda key: list(items.filter(id=key).values().iterator()),  # a cursor WITH HOLD
        transaction.atomic(lambda key: items.filter(id=key).update(amount=models.F("amount") + 1)),
    ]


actions = {"asyncpg": asyncpg_actions, "psycopg": psycopg_actions, "django": django_actions}[name]()
for line in sys.stdin:
    for action in actions:
        try:
            print(action(int(line)), flush=True)
        except Exception as error:
            states = (getattr(each, key, None) for each in (error, error.__cause__) for key in ("sqlstate", "pgcode"))
            print("error", next(filter(None, states), type(error).__name__), flush=True)
