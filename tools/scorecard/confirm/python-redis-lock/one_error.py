"""One failed renewal ends the renewal thread, and a second client gets the lock. Use a Redis server of its own."""

import os
import time

import redis
import redis_lock

HOST, PORT = os.environ.get("SERVER", "127.0.0.1:6379").rsplit(":", 1)
EXPIRE = 9  # the first renewal is after 6 s


def connect():
    return redis.StrictRedis(HOST, int(PORT), password=os.environ.get("SERVER_PASSWORD") or None)


def two_holders(name, fault):
    admin = connect()
    lock = redis_lock.Lock(connect(), name, expire=EXPIRE, auto_renewal=True)
    assert lock.acquire(blocking=False)
    time.sleep(5.5)
    if fault:  # the server refuses writes for a second, and keeps its data
        admin.replicaof("127.0.0.1", 1)
    time.sleep(1)
    admin.replicaof("NO", "ONE")
    assert lock.get_owner_id() == lock.id
    time.sleep(4)
    return redis_lock.Lock(connect(), name, expire=EXPIRE).acquire(blocking=False)


if two_holders(f"control-{os.getpid()}", False):
    print("not reproduced: there were two holders without a fault")
elif two_holders(f"fault-{os.getpid()}", True):
    print("control: A's lock was renewed, and B was refused after its first expiry")
    print("reproduced: one renewal got READONLY; A sent no other in the 2.5 s that were left, and B acquired while A held the lock")
else:
    print("not reproduced: B was refused")
