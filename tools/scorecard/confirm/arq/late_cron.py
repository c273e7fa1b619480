"""A worker that was paused queues a unique cron job again, which runs a second time a minute later."""
import os
import signal
import subprocess
import sys
import time

from arq import Worker, cron
from arq.connections import RedisSettings

HOST, PORT = os.environ.get("SERVER", "127.0.0.1:6379").rsplit(":", 1)


async def tick(ctx):
    print(ctx["job_id"], flush=True)  # the ID contains the time for which the job was scheduled


def work(queue):
    job = cron(tick, name=queue, second=set(range(60)), unique=True)
    settings = RedisSettings(HOST, int(PORT), password=os.environ.get("SERVER_PASSWORD") or None)
    Worker(cron_jobs=[job], queue_name=queue, redis_settings=settings).run()


def repeated(queue, pause):
    """Runs two workers, pauses the second for some seconds, and returns how many jobs then run twice."""
    workers = [subprocess.Popen([sys.executable, __file__, queue], stdout=subprocess.PIPE, text=True) for _ in range(2)]
    try:
        time.sleep(10)  # for both to start
        workers[1].send_signal(signal.SIGSTOP)
        time.sleep(pause)
        workers[1].send_signal(signal.SIGCONT)
        time.sleep(65)
        assert all(worker.poll() is None for worker in workers), "a worker has exited"
    finally:
        for worker in workers:
            worker.kill()
    jobs = [job for worker in workers for job in worker.stdout]
    return len(jobs) - len(set(jobs))


if len(sys.argv) > 1:
    sys.exit(work(sys.argv[1]))
control, paused = repeated(f"control-{os.getpid()}", 0), repeated(f"paused-{os.getpid()}", 2.5)
if paused and not control:
    print("control: with no pause, no job ran twice in 75 s")
    print(f"reproduced: after one of two workers was paused for 2.5 s, {paused} of the jobs ran twice")
else:
    print(f"not reproduced: {control} jobs ran twice in the control, and {paused} after the pause")
