"""If consul lock alone is killed, its command runs on, beside the command of the next holder."""

import contextlib
import os
import signal
import subprocess
import tempfile
import time

SERVER = os.environ.get("SERVER", "127.0.0.1:8500")
JOB = "echo $$; while :; do echo tick; sleep 0.1; done"


def start(lock):
    log = tempfile.TemporaryFile()
    process = subprocess.Popen(["consul", "lock", "-http-addr", SERVER, lock, JOB], stdout=log, env={**os.environ, "SHELL": "/bin/sh"})
    process.ticks = lambda: os.fstat(log.fileno()).st_size
    process.kill_command = lambda: process.ticks() and os.kill(int(os.pread(log.fileno(), 20, 0).split()[0]), signal.SIGKILL)
    return process


def pair(lock):
    """Starts a holder and a standby, and kills the holder, but not its command."""
    holder = start(lock)
    while not holder.ticks():
        time.sleep(0.1)
    standby = start(lock)
    holder.kill()
    return [holder, standby]


control, orphaned = pair(f"control-{os.getpid()}"), pair(f"orphaned-{os.getpid()}")
with contextlib.suppress(ProcessLookupError):  # it may have ended with its parent
    control[0].kill_command()
end = time.monotonic() + 90
while not (control[1].ticks() and orphaned[1].ticks()) and time.monotonic() < end:
    time.sleep(0.1)
time.sleep(9)
processes = control + orphaned
before = [process.ticks() for process in processes]
time.sleep(1)
working = [process.ticks() > ticks for process, ticks in zip(processes, before)]
for process, works in zip(processes, working):
    process.kill()
    if works:
        process.kill_command()
if working == [False, True, True, True]:
    print("control: when the holder was killed with its command, only the standby's command ran")
    print("reproduced: when the holder alone was killed, both commands still ran 10 s after the takeover")
else:
    print(f"not reproduced: the commands that ran were {working[:2]} in the control, and {working[2:]} otherwise")
