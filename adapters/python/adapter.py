"""A lock under test: flock(2) on a file. Put your library in its place, at the four marks.

help(lockproof.Adapter) lists what else an adapter can have: waiting, tokens, read locks, reentrancy.
"""

import lockproof  # first, so that it can keep other output off the protocol

import fcntl
import os


class MyLock(lockproof.Adapter):
    name = "flock in Python"
    lease = "connection"  # or "fixed" if it expires, "renewed" if it is renewed, "permanent" if it outlasts a crash

    def connect(self):
        # EDIT 1: connect to self.env.host and self.env.port, and to no other address.
        if not self.env.directory:
            raise ValueError("this lock needs --backend none")

    def try_acquire(self, call):
        # EDIT 2: try once to acquire call.key, for self.env.ttl seconds (a float). Return None if it is held.
        # If the lease expires and nothing renews it, add call.valid_for(self.env.ttl).
        file = open(os.path.join(self.env.directory, call.key), "a")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            file.close()
            return None
        return file

    def release(self, lock):
        # EDIT 3: release what try_acquire returned. Raise lockproof.Lost if it was no longer held.
        lock.close()

    # EDIT 4: if the library can tell a holder of a loss, define is_valid(self, lock), or set
    # loss_callback = True and give the library call.lost.


MyLock().run()
