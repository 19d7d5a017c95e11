#!/usr/bin/env python3
# SPDX-License-Identifier: PostgreSQL
#
# Clients of Jepsen's list-append workload: serializable transactions that append numbers to lists and read them.  Their history is
# written as Jepsen writes it, so that Elle, a checker of others, can judge it (docs/testing.md).
# Arguments: conninfo, number of clients, file.  To use routers: then "write" or "split", and their ports of that kind.
# An isolation level such as "read-committed" stands for "write", and keeps transactions open longer, so that more are replayed.
# Ends when standard input does, after a last look at every list.
import collections
import random
import socket
import struct
import sys
import threading
import time

import psycopg2

conninfo, clients, path = sys.argv[1], int(sys.argv[2]), sys.argv[3]
router_ports = [int(port) for port in sys.argv[5:]]
splits = sys.argv[4:5] == ["split"]
isolation = "repeatable read" if splits else "serializable"  # the highest that a standby has
replays = bool(router_ports) and sys.argv[4] not in ("write", "split")
isolation = sys.argv[4].replace("-", " ") if replays else isolation
database = psycopg2.extensions.parse_dsn(conninfo).get("dbname", "postgres")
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


class Closed(Exception):
    """The connection has closed without an error message."""


def message(kind, body=b""):
    return kind + struct.pack("!I", 4 + len(body)) + body


def simple_query(statements):
    return message(b"Q", "; ".join(statements).encode() + b"\0")


def extended_query(statements):
    bind_and_execute = message(b"B", bytes(8)) + message(b"E", bytes(5))
    return b"".join(message(b"P", b"\0" + sql.encode() + bytes(3)) + bind_and_execute for sql in statements) + message(b"S")


def statement_of(step):
    verb, key, number = step
    if verb == "append":
        return f"INSERT INTO lists VALUES ({key}, ARRAY[{number}]) ON CONFLICT (key) DO UPDATE SET numbers = lists.numbers || excluded.numbers"
    return f"SELECT array_to_string(numbers, ' ') FROM lists WHERE key = {key}"


class RoutedSession:
    """Speaks the protocol itself, because libpq hides a FATAL error behind the closed connection that follows it."""

    errors, lock = collections.Counter(), threading.Lock()

    def __init__(self):
        self.port, self.opened, self.status, self.fatal = random.choice(router_ports), time.time(), b"I", None
        self.socket = socket.create_connection(("127.0.0.1", self.port), timeout=100)
        self.input = self.socket.makefile("rb")
        self.exchange(message(b"", struct.pack("!I", 3 << 16) + f"user\0postgres\0database\0{database}\0application_name\0appender\0\0".encode()))
        self.exchange(simple_query([f"SET default_transaction_isolation = '{isolation}'", "SET pg_ha.on_lost_transaction = error"]))

    @classmethod
    def connect(cls):
        while True:
            try:
                return cls()
            except (ConnectionError, Closed, Refused):
                time.sleep(0.05)

    def read(self, size):
        data = self.input.read(size)
        if len(data) < size:
            raise ConnectionError
        return data

    def exchange(self, request):
        """Returns the tag and the list of each statement. Any error raises Refused, whatever follows it."""
        results, row, sqlstate = [], b"", None
        if replays:
            time.sleep(random.uniform(0, 0.1))
        try:
            self.socket.sendall(request)
            while (kind := self.read(1)) != b"Z":
                body = self.read(struct.unpack("!I", self.read(4))[0] - 4)
                if kind == b"D":
                    row = body[6:]
                elif kind == b"C":
                    results.append((body[:-1].decode(), [int(number) for number in row.split()]))
                    row = b""
                elif kind == b"E":
                    fields = {field[:1]: field[1:].decode() for field in body.split(b"\0")}
                    sqlstate = fields[b"C"]
                    self.fatal = sqlstate if fields[b"V"] != "ERROR" else None
            self.status = self.read(5)[4:]
        except ConnectionError:
            self.status = None
        if sqlstate:
            raise Refused(sqlstate)
        if self.status is None:
            raise Closed
        return results

    def transact(self, steps):
        """A transaction is one request, which the router may repeat, or a block with a request for each statement."""
        encode, statements = random.choice([simple_query, extended_query]), [statement_of(step) for step in steps]
        in_block = random.random() < 0.5
        verbs = {step[0] for step in steps}
        self.commits_with_rows = not in_block and len(verbs) == 2
        if in_block:
            begin = "BEGIN" if "append" in verbs else "BEGIN READ ONLY"
            _, *results, (end, _) = [self.exchange(encode([sql]))[0] for sql in [begin, *statements, "COMMIT"]]
            assert end == "COMMIT", end
        else:
            results = self.exchange(encode(statements))
        assert [tag.split()[0] for tag, _ in results] == [sql.split()[0] for sql in statements], (statements, results)
        assert self.status == b"I", self.status
        return [(verb, key, numbers if verb == "r" else number) for (verb, key, number), (_, numbers) in zip(steps, results)]

    def recover(self, error):
        """Returns whether the session continues. test/soak/ChaosRouters.pm reads the line about a closed connection."""
        while self.status not in (None, b"I"):
            try:
                self.exchange(simple_query(["ROLLBACK"]))
            except (Closed, Refused):
                pass
        with self.lock:
            self.errors.update(error.args)
            if self.status is None:
                print("closed", self.port, self.opened, time.time(), self.fatal or "none", int(self.commits_with_rows), flush=True)
        return self.status is not None


def run_routed(client, history, next_steps):
    """Through a router every error is a definite failure. Only a connection that closes without one leaves the outcome unknown."""
    process, session = client, RoutedSession.connect()
    while (steps := next_steps()) is not None:
        history.write("invoke", process, steps)
        try:
            history.write("ok", process, session.transact(steps))
        except (Refused, Closed) as error:
            history.write("fail" if isinstance(error, Refused) else "info", process, steps)
            if not session.recover(error):
                process, session = process + clients, RoutedSession.connect()
        time.sleep(random.uniform(0, 0.02))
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
        last[client] = (run_routed if router_ports else run)(client, history, until_the_end)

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
    errors = "".join(f", {count} errors {sqlstate}" for sqlstate, count in sorted(RoutedSession.errors.items()))
    print(f"{history.index} events of {clients} clients{errors}")


main()
