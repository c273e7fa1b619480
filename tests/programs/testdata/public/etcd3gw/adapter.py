import lockproof

import math

from etcd3gw.client import Etcd3Client


class Etcd3gw(lockproof.Adapter):
    name = "etcd3gw 2.8.0"
    lease = "fixed"

    def connect(self):
        self.client = Etcd3Client(self.env.host, self.env.port, timeout=self.env.request_timeout)

    def try_acquire(self, call):
        lock = self.client.lock(call.key, ttl=math.ceil(self.env.ttl))
        call.valid_for(self.env.ttl)
        return lock if lock.acquire() else None

    def is_valid(self, lock):
        return lock.is_acquired()

    def release(self, lock):
        if not lock.release():
            raise lockproof.Lost


Etcd3gw().run()
