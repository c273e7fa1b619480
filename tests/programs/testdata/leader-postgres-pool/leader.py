"""A leader that keeps its lease in a row, and uses a pool of connections.

One statement takes or renews the row, if it is ours or has expired by the database's clock, which must not jump ahead.
Nothing depends on a connection, or on a replica's wall clock. The main thread works until a monotonic deadline that
is counted from before the last successful statement, so an elector that hangs stops the work in time.
The row is deleted only by its owner, after the work has stopped, and that owner never leads again.
"""

import logging
import os
import signal
import sys
import threading
import time
import uuid
from datetime import timedelta

import psycopg
from psycopg_pool import ConnectionPool

LEASE = 3.0
MARGIN = 0.5

CLAIM = """
INSERT INTO leases AS l (name, owner, expires_at) VALUES (%(name)s, %(me)s, clock_timestamp() + %(lease)s)
ON CONFLICT (name) DO UPDATE SET owner = excluded.owner, expires_at = clock_timestamp() + %(lease)s
WHERE l.owner = excluded.owner OR l.expires_at < clock_timestamp()
"""
RESIGN = "DELETE FROM leases WHERE name = %(name)s AND owner = %(me)s"


class Elector(threading.Thread):
    def __init__(self, pool, name):
        super().__init__(daemon=True)
        self.pool = pool
        self.parameters = {"name": name, "me": str(uuid.uuid4()), "lease": timedelta(seconds=LEASE)}
        self.valid_until = 0.0
        self.last_attempt = time.monotonic()
        self.resigning = threading.Event()

    def execute(self, statement):
        """Returns the number of rows that were changed, or None if that is unknown."""
        try:
            with self.pool.connection() as connection:
                return connection.execute(statement, self.parameters).rowcount
        except psycopg.Error as error:
            logging.warning("database: %s", error)
            return None

    def run(self):
        while not self.resigning.is_set():
            self.last_attempt = sent = time.monotonic()
            rows = self.execute(CLAIM)
            if rows is not None:
                self.valid_until = sent + LEASE - MARGIN if rows else 0.0
            self.resigning.wait(0.5)
        self.execute(RESIGN)


def main():
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    pool = ConnectionPool(
        os.environ["DATABASE_URL"],
        kwargs={"autocommit": True, "connect_timeout": 2, "options": "-c statement_timeout=1000"},
        min_size=2,
        max_size=4,
        timeout=1,
        reconnect_timeout=2,
        open=True,
    )
    elector = Elector(pool, "outbox-relay")
    elector.start()

    while not stopping.is_set():
        if time.monotonic() < elector.valid_until:
            print("relay outbox", flush=True)
        if time.monotonic() - elector.last_attempt > 3 * LEASE:
            sys.exit("the elector is stuck")  # psycopg waits for a reply without a time limit
        time.sleep(0.2)
    elector.resigning.set()
    elector.join(timeout=2)
    pool.close(timeout=1)


if __name__ == "__main__":
    main()
