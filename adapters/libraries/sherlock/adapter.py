"""sherlock's RedisLock: a lease on one Redis server that its holder renews."""

import lockproof

import math
import threading
import time

import redis
import sherlock


class Sherlock(lockproof.Adapter):
    name = "sherlock"
    lease = "renewed"
    loss_callback = True

    def connect(self):
        self.redis = redis.StrictRedis(self.env.host, self.env.port, password=self.env.password, socket_timeout=self.env.ttl)

    def try_acquire(self, call):
        lock = sherlock.RedisLock(call.key, client=self.redis, expire=math.ceil(self.env.ttl))
        if not lock.acquire(blocking=False):
            return None
        stop = threading.Event()
        if call.renew:
            threading.Thread(target=self.renew, args=(lock, call, stop), daemon=True).start()
        return lock, stop

    def renew(self, lock, call, stop):
        renewed = time.monotonic()
        while not stop.wait(self.env.renew_every):
            began = time.monotonic()
            try:
                if not lock.renew():
                    break
                renewed = began
            except (redis.RedisError, sherlock.LockException):  # the second, if it has just been released
                if time.monotonic() >= renewed + self.env.ttl:
                    break
        if not stop.is_set():
            call.lost()

    def release(self, held):
        lock, stop = held
        stop.set()
        try:
            lock.release()
        except sherlock.LockException as e:
            raise lockproof.Lost from e


Sherlock().run()
