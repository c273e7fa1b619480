"""redis-py's Lock: a fixed lease on one Redis server."""

import lockproof

import redis
from redis.exceptions import LockError
from redis.lock import Lock


class RedisPy(lockproof.Adapter):
    name = f"redis-py {redis.__version__}"
    lease = "fixed"

    def connect(self):
        self.redis = redis.StrictRedis(self.env.host, self.env.port, password=self.env.password)

    def try_acquire(self, call):
        lock = Lock(self.redis, call.key, timeout=self.env.ttl)
        return lock if lock.acquire(blocking=False) else None

    if hasattr(Lock, "owned"):  # not in 3.0 and earlier

        def is_valid(self, lock):
            return lock.owned()

    def release(self, lock):
        try:
            lock.release()
        except LockError as e:
            raise lockproof.Lost from e


RedisPy().run()
