"""A service whose replicas all fill a cache and announce themselves, while only the leader runs the periodic duties.

The lock is redis-py's: SET NX PX with a random token, renewed and released by scripts that compare the token.
Each duty checks a monotonic deadline just before it acts. The deadline counts from before the last successful request
for the lock, and ends before the key does. The lock is released after all duties have ended.
As with any lock in Redis, the server must keep its data over a restart, and its clock must not jump ahead.
"""

import os
import signal
import sys
import threading
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.exceptions import LockNotOwnedError
from redis.retry import Retry

LEASE = 3.0
MARGIN = 0.5
ME = uuid.uuid4().hex[:12]

store = redis.Redis.from_url(
    os.environ["REDIS_URL"], socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
)
stopping = threading.Event()


def say(line):
    os.write(sys.stdout.fileno(), f"{line}\n".encode())  # one write, so that threads do not mix their lines


class Leadership:
    def __init__(self):
        self.lock = store.lock("shop:leader", timeout=LEASE, thread_local=False)
        self.valid_until = 0.0

    def held(self):
        return time.monotonic() < self.valid_until

    def maintain(self):
        sent = time.monotonic()
        try:
            if self.lock.reacquire() if self.valid_until else self.lock.acquire(blocking=False):
                self.valid_until = sent + LEASE - MARGIN
        except LockNotOwnedError:
            self.valid_until = 0.0
            say("lost the lock")

    def resign(self):
        if self.valid_until:
            self.valid_until = 0.0
            self.lock.release()


leadership = Leadership()


def heartbeat():
    store.set(f"shop:member:{ME}", os.getpid(), ex=2)


def fill_cache():
    if store.get("shop:cache:prices") is None:
        store.set("shop:cache:prices", f"computed by {ME}", px=1500)
        say("cache filled")


def expire_carts():
    if leadership.held():
        say("duty: expire carts")


def assign_shards():
    if leadership.held():
        members = set(store.scan_iter("shop:member:*", count=100))
        if leadership.held():  # the scan may have taken long
            say(f"duty: assign shards to {len(members)} members")


def attempt(step):
    try:
        step()
    except redis.RedisError as error:
        say(f"{step.__name__} failed: {error}")


def repeat(step, seconds):
    try:
        while not stopping.is_set():
            attempt(step)
            stopping.wait(seconds)
    finally:
        stopping.set()  # a thread that dies takes the service with it


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    schedule = {leadership.maintain: 0.5, heartbeat: 0.6, fill_cache: 0.4, expire_carts: 0.25, assign_shards: 0.5}
    threads = [threading.Thread(target=repeat, args=entry) for entry in schedule.items()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    attempt(leadership.resign)


if __name__ == "__main__":
    main()
