import lockproof

import math

from tooz import coordination


class Tooz(lockproof.Adapter):
    name = "Tooz 9.2.0"
    lease = "renewed"

    def connect(self):
        url = f"zookeeper://{self.env.address}?timeout={math.ceil(self.env.ttl)}"
        self.coordinator = coordination.get_coordinator(url, self.env.owner.encode())
        self.coordinator.start(start_heart=True)

    def try_acquire(self, call):
        lock = self.coordinator.get_lock(call.key.encode())
        return lock if lock.acquire(blocking=False) else None

    def is_valid(self, lock):
        return lock.is_still_owner()

    def release(self, lock):
        if not lock.release():
            raise lockproof.Lost

    def disconnect(self):
        self.coordinator.stop()


Tooz().run()
