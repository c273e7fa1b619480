"""Sends a digest every second, at most once, however many replicas run.

At each tick a replica inserts the current second, by the server's clock, into a
table whose primary key admits it once. Only a replica that is told that its row
was committed sends the digest. The row is never removed, so nothing can make a
period run twice. If the reply is lost or the replica dies, the period is skipped.
Each tick has a connection of its own. SIGTERM lets the current tick finish.
"""

import os
import signal
import sys
import time

import psycopg

CLAIM = """
    INSERT INTO cron_runs (job, scheduled_for)
    VALUES (%s, date_trunc('second', now()))
    ON CONFLICT DO NOTHING
    RETURNING scheduled_for
"""

stopping = False


def stop(signum, frame):
    global stopping
    stopping = True


def send_digest(scheduled_for):
    period = scheduled_for.isoformat()
    print(f"sending digest {period}", flush=True)
    time.sleep(0.3)
    print(f"sent digest {period}", flush=True)


def tick():
    with psycopg.connect(
        os.environ["DATABASE_URL"],
        autocommit=True,
        connect_timeout=2,
        keepalives_idle=2,
        tcp_user_timeout=3000,
    ) as conn:
        row = conn.execute(CLAIM, ["digest"]).fetchone()
        if row:
            send_digest(row[0])


def main():
    signal.signal(signal.SIGTERM, stop)
    while True:
        time.sleep(1 - time.time() % 1)
        if stopping:
            return
        try:
            tick()
        except psycopg.Error as error:
            print(f"skipping this period: {error}", file=sys.stderr)


if __name__ == "__main__":
    main()
