"""PALs: PostgreSQL's advisory locks, each on a connection from a pool of SQLAlchemy."""

import lockproof

import pals
import sqlalchemy


class Pals(lockproof.Adapter):
    name = "PALs"
    lease = "connection"
    shared = True

    def connect(self):
        env = self.env
        url = sqlalchemy.URL.create("postgresql+psycopg2", env.user, env.password, env.host, env.port, "postgres", {"sslmode": "disable"})
        self.engine = sqlalchemy.create_engine(url, max_overflow=-1)  # each held lock needs a connection
        self.locker = pals.Locker(env.namespace, create_engine_callable=lambda: self.engine)

    def try_acquire(self, call):
        lock = self.locker.lock(call.key, shared=call.shared)
        return lock if lock.acquire(blocking=False) else None

    def release(self, lock):
        if not lock.release():
            raise lockproof.Lost

    def disconnect(self):
        self.engine.dispose()


Pals().run()
