"""A lock in Redis with a pool of connections, a watchdog that renews it, and fencing tokens.

One script sets the key with a random owner and an expiry, and draws a token from a counter that never expires.
Renewal and release compare the owner in a script, so late ones cannot harm another holder. A hold is valid for
nine tenths of the ttl from before its last successful request, by the monotonic clock, and never comes back after that.
As with any lock in Redis, the server must keep its data over a restart, and its clock must not jump ahead.
"""

import contextlib
import secrets
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

ACQUIRE = """
if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 0 end
return redis.call('INCR', KEYS[2])
"""
RENEW = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2])"
RELEASE = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1])"


class Locks:
    def __init__(self, host, port, ttl):
        self.ttl, self.ttl_ms = ttl, round(ttl * 1000)
        self.pool = redis.BlockingConnectionPool(
            host=host,
            port=port,
            max_connections=8,
            timeout=ttl / 4,
            socket_timeout=ttl / 4,
            socket_connect_timeout=ttl / 4,
            retry=Retry(NoBackoff(), 0),
        )
        client = redis.Redis(connection_pool=self.pool)
        self.acquire, self.renew, self.release = map(client.register_script, (ACQUIRE, RENEW, RELEASE))

    def try_lock(self, key, on_lost):
        """Returns a Hold, or None if the lock is taken. The watchdog calls on_lost at most once."""
        owner, sent = secrets.token_hex(16), time.monotonic()
        try:
            token = self.acquire([key, f"{key}:tokens"], [owner, self.ttl_ms])
            if token and time.monotonic() - sent > self.ttl / 2:
                raise redis.TimeoutError("the grant came too late")
        except redis.RedisError:
            with contextlib.suppress(redis.RedisError):
                self.release([key], [owner])  # the key may be ours; if this fails too, it expires
            raise
        return Hold(self, key, owner, token, sent, on_lost) if token else None


class Hold:
    def __init__(self, locks, key, owner, token, sent, on_lost):
        self.token = token
        self._locks, self._key, self._owner, self._on_lost = locks, key, owner, on_lost
        self._valid_until = sent + 0.9 * locks.ttl
        self._ended = threading.Event()
        self._mutex = threading.RLock()
        threading.Thread(target=self._watch, daemon=True).start()

    def remaining(self):
        """The seconds for which the holder may still use the lock."""
        with self._mutex:
            return 0.0 if self._ended.is_set() else max(0.0, self._valid_until - time.monotonic())

    def unlock(self):
        """Ends the hold, and reports whether the key was still ours. After an error it may be called again."""
        with self._mutex:
            self._ended.set()
        return bool(self._locks.release([self._key], [self._owner]))

    def _watch(self):
        ttl = self._locks.ttl
        while not self._ended.wait(min(ttl / 4, self.remaining())) and self.remaining():
            sent = time.monotonic()
            try:
                if not self._locks.renew([self._key], [self._owner, self._locks.ttl_ms]):
                    break
            except redis.RedisError:
                continue
            with self._mutex:
                if self.remaining():
                    self._valid_until = sent + 0.9 * ttl
        with self._mutex:
            if not self._ended.is_set():
                self._ended.set()
                self._on_lost()
