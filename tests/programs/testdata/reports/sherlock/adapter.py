import lockproof

import math
import threading
import time

import redis
import sherlock


class Sherlock(lockproof.Adapter):
    name = "Sherlock 0.4.0"
    lease = "renewed"
    loss_callback = True

    def connect(self):
        self.redis = redis.Redis(self.env.host, self.env.port, socket_timeout=self.env.request_timeout)

    def try_acquire(self, call):
        lock = sherlock.RedisLock(call.key, client=self.redis, expire=math.ceil(self.env.ttl))
        asked = time.monotonic()
        if not lock.acquire(blocking=False):
            return None
        call.valid_for(self.env.ttl, since=asked)
        released = threading.Event()
        if call.renew:
            threading.Thread(target=self.keep, args=(lock, call, released), daemon=True).start()
        return lock, released

    def keep(self, lock, call, released):
        while not released.wait(self.env.renew_every):
            asked = time.monotonic()
            try:
                renewed = lock.renew()
            except redis.RedisError:
                continue
            if not renewed:
                if not released.is_set():
                    call.lost()
                return
            call.valid_for(self.env.ttl, since=asked)

    def release(self, held):
        lock, released = held
        released.set()
        try:
            lock.release()
        except sherlock.LockException as error:
            raise lockproof.Lost from error


Sherlock().run()
