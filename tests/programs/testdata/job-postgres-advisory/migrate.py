"""Migrates a database at deployment. Every replica runs it, and waits its turn.

The version is read only after the advisory lock has been granted. A migration
and its new version are committed together, on the connection that holds the
lock, so nothing can be applied without the lock, in part, or twice. The server
ends a session that has been silent for 3 s, which frees the lock of a replica
that is frozen or cut off. Any error ends the program, and it can be run again.
"""

import os

import psycopg

LOCK_ID = 7243001

# pg_sleep stands for the time that a large table would take.
MIGRATIONS = [
    [
        "UPDATE accounts SET balance = balance * 100",
        "SELECT pg_sleep(0.3)",
        "UPDATE accounts SET unit = 'cent'",
    ],
    [
        "UPDATE accounts SET balance = balance + 500",
        "SELECT pg_sleep(0.3)",
        "UPDATE accounts SET welcomed = true",
    ],
]


def current_version(conn):
    return conn.execute("SELECT version FROM schema_version").fetchone()[0]


def main():
    with psycopg.connect(
        os.environ["DATABASE_URL"],
        autocommit=True,
        connect_timeout=2,
        keepalives_idle=2,
        tcp_user_timeout=3000,
        options="-c idle_session_timeout=3s -c idle_in_transaction_session_timeout=3s",
    ) as conn:
        conn.execute("SELECT pg_advisory_lock(%s)", [LOCK_ID])
        applied = current_version(conn)

        for version, statements in enumerate(MIGRATIONS[applied:], applied + 1):
            with conn.transaction():
                for statement in statements:
                    conn.execute(statement)
                conn.execute("UPDATE schema_version SET version = %s", [version])
            print(f"applied migration {version}", flush=True)

        conn.execute("SELECT pg_advisory_unlock(%s)", [LOCK_ID])
    print("the database is up to date")


if __name__ == "__main__":
    main()
