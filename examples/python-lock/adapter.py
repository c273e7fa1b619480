"""Makes redislock testable by locksim."""

import lockproof  # first, so that it can keep other output off the protocol

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import redislock


class RedisLock(lockproof.Adapter):
    name = "python-lock"
    lease = "renewed"
    loss_callback = True

    def promises(self):
        lease_ms = int(self.env.ttl_ms * (1 - self.env.max_clock_drift))
        return {"tokens": True, "loss_notice": True, "release": "gone", "shortest_lease": f"{lease_ms}ms"}

    def connect(self):
        env, self.locks = self.env, {}
        self.redis = redis.Redis(
            env.host, env.port, username=env.user, password=env.password, retry=Retry(NoBackoff(), 0),
            socket_timeout=env.request_timeout, socket_connect_timeout=env.request_timeout,
        )

    def acquire(self, call, wait=True):
        env = self.env
        lock = redislock.Lock(self.redis, call.key, env.ttl, env.owner, env.max_clock_drift)
        return self.locks.setdefault(call.key, lock).acquire(wait, call.cancelled, call.lost)

    def try_acquire(self, call):
        return self.acquire(call, wait=False)

    def release(self, lease):
        try:
            lease.release()
        except redislock.LeaseLost as e:
            raise lockproof.Lost() from e

    def is_valid(self, lease):
        return lease.remaining() > 0

    def remaining(self, lease):
        return lease.remaining()

    def token(self, lease):
        return lease.token


RedisLock().run()
