import lockproof

import math
import threading
import time

import etcd3

WAIT = 5  # seconds; a wait cannot be canceled, and locksim allows 10 for that


class Client(etcd3.Etcd3Client):
    """Notes when each thread last asked for a lease, since a waiter gets a new one for each try."""

    asked = threading.local()

    def lease(self, *args, **kwargs):
        self.asked.at = time.monotonic()
        return super().lease(*args, **kwargs)


class PythonEtcd3(lockproof.Adapter):
    name = "python-etcd3 0.12.0"
    lease = "fixed"

    def connect(self):
        self.client = Client(self.env.host, self.env.port, timeout=self.env.request_timeout)

    def try_acquire(self, call):
        return self.take(call, 0)

    def acquire(self, call):
        return self.take(call, WAIT)

    def take(self, call, timeout):
        ttl = math.ceil(self.env.ttl)
        lock = self.client.lock(call.key, ttl=ttl)
        if not lock.acquire(timeout=timeout):
            return None
        call.valid_for(ttl, since=self.client.asked.at)
        return lock

    def is_valid(self, lock):
        return lock.is_acquired()

    def release(self, lock):
        if not lock.release():
            raise lockproof.Lost

    def disconnect(self):
        self.client.close()


PythonEtcd3().run()
