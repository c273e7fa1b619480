import lockproof

import pottery
import redis


class Pottery(lockproof.Adapter):
    name = "Pottery 3.0.1"
    lease = "fixed"

    def connect(self):
        timeout = self.env.request_timeout
        self.masters = {redis.Redis.from_url(f"redis://{a}", socket_timeout=timeout) for a in self.env.addresses}

    def try_acquire(self, call):
        lock = pottery.Redlock(key=call.key, masters=self.masters, auto_release_time=self.env.ttl)
        call.valid_for(self.env.ttl)
        return lock if lock.acquire(blocking=False) else None

    def is_valid(self, lock):
        return lock.locked() > 0

    def release(self, lock):
        try:
            lock.release()
        except pottery.ReleaseUnlockedLock as error:
            raise lockproof.Lost from error


Pottery().run()
