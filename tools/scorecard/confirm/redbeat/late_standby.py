"""A standby whose clock is behind the leader's postpones the leader's tasks when it starts. Needs libfaketime."""

import atexit
import glob
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import uuid

APPLICATION = """
from celery import Celery
app = Celery(broker={url!r})
app.conf.update(redbeat_redis_url={url!r}, redbeat_key_prefix={prefix!r}, beat_max_loop_interval=1, redbeat_lock_timeout=30,
                beat_schedule={{"report": {{"task": "report", "schedule": 2}}}})
"""
URL = f"redis://{os.environ.get('SERVER', '127.0.0.1:6379')}"
FAKETIME = glob.glob("/usr/lib*/faketime/libfaketimeMT.so.1") + glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
SENT = "Sending due task"


def start(log, until, **env):
    """Starts celery beat in the folder of its log, and waits until it has logged a text."""
    log.touch()
    command = ["celery", "--app", "beat", "beat", "--scheduler", "redbeat.RedBeatScheduler", "--loglevel", "debug", "--logfile", log]
    process = subprocess.Popen(command, cwd=log.parent, env=os.environ | env, stdout=subprocess.DEVNULL)
    atexit.register(process.kill)
    while until not in log.read_text():
        assert process.poll() is None, "celery beat has exited"
        time.sleep(0.1)
    return process


def sent_after_standby(offset):
    """Returns how many tasks are sent in 20 s, after a standby has started with its clock off by so many seconds."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "beat.py").write_text(APPLICATION.format(url=URL, prefix=f"{uuid.uuid4()}:"))

        def sent():
            return sum(log.read_text().count(SENT) for log in folder.glob("*.log"))

        leader = start(folder / "leader.log", SENT)
        standby = start(folder / "standby.log", "Acquiring lock", LD_PRELOAD=FAKETIME[0], FAKETIME=f"{offset:+}")
        before = sent()
        time.sleep(20)
        alive = leader.poll() is None
        leader.kill()
        standby.kill()
        assert alive, "the leader has exited"
        return sent() - before


if not FAKETIME:
    sys.exit("not reproduced: libfaketime is missing")
control, provoked = sent_after_standby(0), sent_after_standby(-300)
if control > 0 and provoked == 0:
    print(f"control: with equal clocks, the leader sent it {control} times")
    print("reproduced: after a standby had started with its clock 5 minutes behind, a task that is due every 2 s was not sent in 20 s")
else:
    print(f"not reproduced: {provoked} tasks were sent, and {control} with equal clocks")
