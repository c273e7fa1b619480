"""A wait times out just as it is granted. acquire returns False, but its connection keeps the lock."""

import os
import random
import threading
import time

import pals
import sqlalchemy

HOST, PORT = os.environ.get("SERVER", "127.0.0.1:5432").rsplit(":", 1)
URL = sqlalchemy.URL.create("postgresql+psycopg2", os.environ.get("SERVER_USER", "postgres"), os.environ.get("SERVER_PASSWORD") or None, HOST, int(PORT), "postgres")
a, b, c = (pals.Locker(f"race-{os.getpid()}", URL) for _ in range(3))


def leak(hold, rounds):
    """B waits for 10 ms, and A releases after hold(). Returns the round in which a refused B kept the lock."""
    for i in range(1, rounds + 1):
        holder, waiter = a.lock("x"), b.lock("x")
        assert holder.acquire()
        timer = threading.Timer(hold(), holder.release)
        timer.start()
        got = waiter.acquire(acquire_timeout=10)
        timer.join()
        if not got and not c.lock("x").acquire(acquire_timeout=5000):
            waiter.release()  # shows who had it
            assert c.lock("x").acquire(blocking=False)
            return i
        waiter.release()


control, seen = leak(lambda: 0.1, 50), leak(lambda: random.uniform(0.009, 0.013), 3000)
if seen and not control:
    print("control: when A released well after B's timeout, C got the lock in all 50 rounds")
    print(f"reproduced: in round {seen}, B's acquire returned False and A had released, but C could not get the lock in 5 s, until B released it")
else:
    print(f"not reproduced: {seen}; control: {control}")
