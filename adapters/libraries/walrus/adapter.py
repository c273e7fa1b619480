"""walrus's Lock: a fixed lease on one Redis server, whose waiters block on a list."""

import lockproof

import walrus


class Walrus(lockproof.Adapter):
    name = f"walrus {walrus.__version__}"
    lease = "fixed"

    def open(self):
        return walrus.Database(self.env.host, self.env.port, password=self.env.password)

    def connect(self):
        self.db = self.open()

    def try_acquire(self, call):
        lock = self.db.lock(call.key, ttl=self.env.ttl_ms)
        return lock if lock.acquire(block=False) else None

    def acquire(self, call):
        db = self.open()  # closing the connection is the only way to end a wait
        call.on_cancel(db.connection_pool.disconnect)
        lock = db.lock(call.key, ttl=self.env.ttl_ms)
        return lock if lock.acquire() else None

    def release(self, lock):
        if not lock.release():
            raise lockproof.Lost


Walrus().run()
