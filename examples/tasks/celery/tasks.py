# A Celery task that is acknowledged late. Run as a script, this file submits tasks.
# Each second, a worker restores what has been unacknowledged for 3 s, under a mutex that expires after 2 s.
import os
import secrets
import time
from urllib.request import urlopen

from celery import Celery

app = Celery("tasks", broker=os.environ["REDIS_URL"])
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=1,
    worker_cancel_long_running_tasks_on_connection_loss=True,
    worker_redirect_stdouts=False,
    broker_connection_max_retries=None,
    broker_transport_options={
        "visibility_timeout": 3,
        "unacked_restore_interval": 1,
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 2,
        "socket_timeout": 5,
        "socket_connect_timeout": 5,
    },
)


@app.task(name="task")
def task(task_id):
    print(f"begin {task_id}", flush=True)
    if url := os.environ.get("LOCKPROOF_WORK"):
        urlopen(url, task_id.encode()).close()
    else:  # confirm.py runs the worker without locksim, and reads its lines
        time.sleep(0.3)
    print(f"end {task_id}", flush=True)


if __name__ == "__main__":
    while True:
        task_id = secrets.token_hex(4)
        task.delay(task_id)
        print(task_id, flush=True)
        time.sleep(0.5)
