import lockproof

import pymongo

import mongolock


class MongoLock(lockproof.Adapter):
    name = "a MongoDB lock with back-off"
    lease = "fixed"

    def connect(self):
        env = self.env
        self.client = pymongo.MongoClient(env.host, env.port, directConnection=True, timeoutMS=env.ttl_ms)
        self.locks = mongolock.Locks(self.client.app.locks, env.ttl)

    def try_acquire(self, call):
        return self.locks.try_acquire(call.key)

    def acquire(self, call):
        return self.locks.acquire(call.key, call.cancelled)

    def release(self, lease):
        if not self.locks.release(lease):
            raise lockproof.Lost

    def remaining(self, lease):
        return lease.remaining()

    def disconnect(self):
        self.client.close()


MongoLock().run()
