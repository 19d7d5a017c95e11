#!/usr/bin/env python3
# SPDX-License-Identifier: PostgreSQL
#
# Clients of Jepsen's list-append workload: serializable transactions that append numbers to lists and read them.  Their history is
# written as Jepsen writes it, so that Elle, a checker of others, can judge it (docs/testing.md).
# Arguments: conninfo, number of clients, file.  Ends when standard input does, after a last look at every list.
import random
import sys
import threading
import time

import psycopg2

conninfo, clients, path = sys.argv[1], int(sys.argv[2]), sys.argv[3]
length = 40  # of a list; then another one takes its place
ended = threading.Event()


class Refused(Exception):
    """The server said that nothing of the transaction remains."""


class History:
    """One line per event, in the order in which the clients saw them."""

    def __init__(self, file):
        self.file, self.lock, self.index = open(file, "w"), threading.Lock(), 0

    def write(self, kind, process, steps):
        value = " ".join(f"[:{verb} {key} {edn(number)}]" for verb, key, number in steps)
        with self.lock:
            self.file.write(f"{{:index {self.index}, :time {time.monotonic_ns()}, :type :{kind}, :process {process}, :f :txn, :value [{value}]}}\n")
            self.index += 1


class Lists:
    """Gives out what to do next: each number goes to a list once."""

    def __init__(self):
        self.lock, self.open, self.newest = threading.Lock(), {key: 0 for key in range(10)}, 9

    def step(self):
        with self.lock:
            key = random.choice(list(self.open))
            if random.random() < 0.5:
                return ("r", key, None)
            self.open[key] += 1
            number = self.open[key]
            if number == length:
                del self.open[key]
                self.newest += 1
                self.open[self.newest] = 0
            return ("append", key, number)


def edn(value):
    if value is None:
        return "nil"
    return "[" + " ".join(map(str, value)) + "]" if isinstance(value, list) else str(value)


def perform(cursor, step):
    verb, key, number = step
    if verb == "append":
        cursor.execute("INSERT INTO lists VALUES (%s, ARRAY[%s]) ON CONFLICT (key) DO UPDATE SET numbers = lists.numbers || excluded.numbers", [key, number])
        return step
    cursor.execute("SELECT numbers FROM lists WHERE key = %s", [key])
    row = cursor.fetchone()
    return (verb, key, row[0] if row else [])


def transact(connection, steps):
    """What the steps read.  Before COMMIT is sent, every error means that nothing remains."""
    try:
        with connection.cursor() as cursor:
            done = [perform(cursor, step) for step in steps]
    except psycopg2.Error as error:
        raise Refused from error
    try:
        connection.commit()
    except psycopg2.Error as error:
        if error.pgcode in ("25006", "40001", "40P01"):  # read-only, not serializable, deadlock: it was rolled back
            raise Refused from error
        raise
    return done


def connect():
    while True:
        try:
            connection = psycopg2.connect(conninfo, target_session_attrs="read-write", connect_timeout=2, application_name="appender")
            connection.set_session(isolation_level="SERIALIZABLE")
            with connection.cursor() as cursor:
                cursor.execute("SET pg_ha.fence_reads = error")  # a deposed primary shows nothing old
            connection.commit()
            return connection
        except psycopg2.Error:
            time.sleep(0.05)


def run(client, history, next_steps):
    """A client whose COMMIT had no answer goes on under another number, as Jepsen wants it."""
    process, connection = client, connect()
    while (steps := next_steps()) is not None:
        history.write("invoke", process, steps)
        try:
            history.write("ok", process, transact(connection, steps))
            continue
        except Refused:
            history.write("fail", process, steps)
        except psycopg2.Error:
            history.write("info", process, steps)
            process += clients
        try:
            connection.rollback()
        except psycopg2.Error:
            connection.close()
            connection = connect()
    connection.close()
    return process


def main():
    lists, history, last = Lists(), History(path), [0] * clients
    connection = connect()
    with connection.cursor() as cursor:
        cursor.execute("CREATE TABLE lists (key int PRIMARY KEY, numbers int[] NOT NULL)")
    connection.commit()
    connection.close()

    def until_the_end():
        return None if ended.is_set() else [lists.step() for _ in range(random.randint(1, 4))]

    def work(client):
        last[client] = run(client, history, until_the_end)

    threads = [threading.Thread(target=work, args=[client]) for client in range(clients)]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    ended.set()
    for thread in threads:
        thread.join()
    # Whatever was acknowledged has to be seen now.
    for key in range(lists.newest + 1):
        looks = iter([[("r", key, None)]])
        run(max(last) + clients + key, history, lambda: next(looks, None))
    history.file.close()
    print(f"{history.index} events of {clients} clients")


main()
