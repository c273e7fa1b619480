import lockproof

import redislock


class RedisLock(lockproof.Adapter):
    name = "a Redis lock with a watchdog"
    lease = "renewed"
    loss_callback = True

    def promises(self):
        return {"tokens": True}

    def connect(self):
        self.locks = redislock.Locks(self.env.host, self.env.port, self.env.ttl)

    def try_acquire(self, call):
        return self.locks.try_lock(call.key, call.lost)

    def release(self, hold):
        if not hold.unlock():
            raise lockproof.Lost

    def remaining(self, hold):
        return hold.remaining()

    def token(self, hold):
        return hold.token

    def disconnect(self):
        self.locks.pool.disconnect()


RedisLock().run()
