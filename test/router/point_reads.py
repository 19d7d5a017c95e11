# SPDX-License-Identifier: PostgreSQL
"""Reads pgbench's accounts by key with psycopg 3, as a client of Alternation.pm. It prepares no named statements."""
import asyncio
import random
import signal
import sys
import time

import psycopg

port, user, clients, log_file = sys.argv[1:]


async def read(connection, log, stopped):
    while not stopped.is_set():
        begin = time.time()
        cursor = await connection.execute("SELECT abalance FROM pgbench_accounts WHERE aid = %s",
                                          (random.randint(1, 400000),))
        await cursor.fetchone()
        end = time.time()
        log.write(f"0 0 {1e6 * (end - begin):.0f} 0 {int(end)} {int(1e6 * (end % 1))}\n")
    await connection.close()


async def main():
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGALRM, stopped.set)
    conninfo = f"host=127.0.0.1 port={port} user={user} dbname=postgres sslmode=disable"
    connections = [await psycopg.AsyncConnection.connect(conninfo, autocommit=True, prepare_threshold=None)
                   for _ in range(int(clients))]
    with open(log_file, "w", encoding="ascii") as log:
        await asyncio.gather(*(read(connection, log, stopped) for connection in connections))


asyncio.run(main())
