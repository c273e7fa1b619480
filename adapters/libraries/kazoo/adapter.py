"""kazoo's ReadLock and WriteLock on ZooKeeper. The session is the lease."""

import lockproof

from kazoo.client import KazooClient, KazooState
from kazoo.version import __version__


class Kazoo(lockproof.Adapter):
    name = f"kazoo {__version__}"
    lease = "renewed"
    shared = loss_callback = True

    def connect(self):
        retry = {"max_tries": -1, "max_delay": self.env.renew_every}
        self.zk = KazooClient(self.env.address, timeout=self.env.ttl, connection_retry=retry)
        self.zk.start()

    def try_acquire(self, call):
        return self.acquire(call, blocking=False)

    def acquire(self, call, blocking=True):
        lock = (self.zk.ReadLock if call.shared else self.zk.WriteLock)("/" + call.key)
        call.on_cancel(lock.cancel)
        if not lock.acquire(blocking):
            return None
        # kazoo tells holders to watch for SUSPENDED and LOST.
        lock.listener = lambda state: state != KazooState.CONNECTED and call.lost()
        self.zk.add_listener(lock.listener)
        lock.listener(self.zk.state)
        return lock

    def release(self, lock):
        self.zk.remove_listener(lock.listener)
        lock.release()

    def disconnect(self):
        self.zk.stop()
        self.zk.close()


Kazoo().run()
