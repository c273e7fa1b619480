"""etcdctl lock starts its command without the lock if its session expired while it waited."""

import contextlib
import os
import signal
import subprocess
import tempfile
import time

ETCDCTL = ["etcdctl", "--endpoints", os.environ.get("SERVER", "127.0.0.1:2379")]
JOB = "while :; do echo tick; sleep 0.1; done"


def keys(lock):
    return subprocess.check_output([*ETCDCTL, "get", "--prefix", "--keys-only", lock]).split()


def start(lock):
    """Starts etcdctl lock, and returns when it has joined the queue."""
    log, queue = tempfile.TemporaryFile(), len(keys(lock))
    process = subprocess.Popen([*ETCDCTL, "lock", "--ttl", "3", lock, "--", "sh", "-c", JOB], stdout=log, start_new_session=True)
    process.ticks = lambda: os.fstat(log.fileno()).st_size
    while len(keys(lock)) == queue:
        time.sleep(0.1)
    return process


def working(lock, pause):
    """Pauses the first of two waiters for some seconds, kills the holder, and reports which waiters run their command."""
    holder, first, second = start(lock), start(lock), start(lock)
    first.send_signal(signal.SIGSTOP)
    time.sleep(pause)
    first.send_signal(signal.SIGCONT)
    os.killpg(holder.pid, signal.SIGKILL)
    time.sleep(6)
    before = first.ticks(), second.ticks()
    time.sleep(1)
    for process in first, second:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
    return first.ticks() > before[0], second.ticks() > before[1]


control, paused = working(f"control-{os.getpid()}", 0), working(f"paused-{os.getpid()}", 6)
if control == (True, False) and paused == (True, True):
    print("control: with no pause, only the first waiter started its command when the holder was gone")
    print("reproduced: after the first waiter was paused for two leases, both waiters started their commands when the holder was gone")
else:
    print(f"not reproduced: the commands that ran were {control} in the control, and {paused} after the pause")
