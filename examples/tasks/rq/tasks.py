# An RQ job with retries, without which an abandoned job fails. Run as a script, this file submits jobs.
# RQ adds a fixed 60 s to each heartbeat; the next maintenance after that retries the job.
import os
import secrets
import time
from urllib.request import urlopen

from redis import Redis
from rq import Queue, Retry


def task(task_id):
    print(f"begin {task_id}", flush=True)
    if url := os.environ.get("LOCKPROOF_WORK"):
        urlopen(url, task_id.encode()).close()
    else:  # confirm.py runs the worker without locksim, and reads its lines
        time.sleep(0.3)
    print(f"end {task_id}", flush=True)


if __name__ == "__main__":
    queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
    while True:
        task_id = secrets.token_hex(4)
        queue.enqueue("tasks.task", task_id, retry=Retry(max=25))
        print(task_id, flush=True)
        time.sleep(0.5)
