import lockproof

import redis


class RedisPy(lockproof.Adapter):
    name = "redis-py 8.2.1"
    lease = "fixed"

    def connect(self):
        self.redis = redis.Redis(self.env.host, self.env.port, socket_timeout=self.env.request_timeout)

    def try_acquire(self, call):
        lock = self.redis.lock(call.key, timeout=self.env.ttl)
        call.valid_for(self.env.ttl)
        return lock if lock.acquire(blocking=False) else None

    def is_valid(self, lock):
        return lock.owned()

    def release(self, lock):
        try:
            lock.release()
        except redis.exceptions.LockNotOwnedError as error:
            raise lockproof.Lost from error


RedisPy().run()
