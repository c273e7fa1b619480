"""filelock's FileLock. With the argument "one-object", the threads of a client share one FileLock for each path."""

import lockproof

import os
import sys

import filelock


class FileLock(lockproof.Adapter):
    name = f"filelock {filelock.__version__}"
    lease = "connection"
    locks = {}

    def try_acquire(self, call):
        lock = filelock.FileLock(os.path.join(self.env.directory, call.key))
        if "one-object" in sys.argv:
            lock = self.locks.setdefault(call.key, lock)
        return self.reenter(lock, call)

    def reenter(self, lock, call):
        try:
            lock.acquire(timeout=0)
        except filelock.Timeout:
            return None
        return lock

    def release(self, lock):
        lock.release()


FileLock().run()
