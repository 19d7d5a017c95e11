# SPDX-License-Identifier: PostgreSQL
#
# application.py CONNINFO FILE FIRST_ID: eight sessions at one address, each nearly always inside a transaction. After
# SIGTERM they finish that transaction. FILE has the format of test/ledger, with a line for each attempt, also for a
# failed login. It has "first" or "retry" in place of the server, and a constant timeline, because an answer that
# depends on the server would prevent a replay.
import itertools
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg2

SESSIONS = 8
WORK_SECONDS = 0.02
RETRY_SECONDS = 0.1

conninfo, path, first_id = sys.argv[1:]
ids = itertools.count(int(first_id))
stop = threading.Event()
file_lock = threading.Lock()


def now():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def run_session(file):
    connection, outcome = None, 'A'
    while not stop.is_set():
        row, begin, is_retry = next(ids), now(), outcome == 'U'
        try:
            if connection is None or connection.closed:
                connection = psycopg2.connect(conninfo)
            with connection, connection.cursor() as cursor:
                cursor.execute('INSERT INTO ledger VALUES (%s, 0)', [row])
                time.sleep(WORK_SECONDS)
                cursor.execute('UPDATE ledger SET port = port + 1 WHERE id = %s RETURNING port', [row])
            outcome = 'A'
        except psycopg2.Error as error:
            outcome = 'U'
            sys.stderr.write(f'{error.__context__ or error!r}\n')
        with file_lock:
            print(row, 'retry' if is_retry else 'first', begin, now(), 1, outcome, file=file, flush=True)
        if is_retry and outcome == 'U':
            time.sleep(RETRY_SECONDS)


signal.signal(signal.SIGTERM, lambda *_: stop.set())
with open(path, 'w') as ledger, ThreadPoolExecutor(SESSIONS) as pool:
    list(pool.map(run_session, [ledger] * SESSIONS))
