# A Celery task that is acknowledged late, with Celery's default timing: a dead worker's task is restored after an hour.
# Run as a script, this file submits tasks. See docs/guides/fast-forward.md.
import os
import secrets
import time

from celery import Celery

app = Celery("tasks", broker=os.environ["REDIS_URL"])
app.conf.update(task_acks_late=True, worker_redirect_stdouts=False)


@app.task(name="task")
def task(task_id):
    print(f"begin {task_id}", flush=True)
    time.sleep(0.3)
    print(f"end {task_id}", flush=True)


if __name__ == "__main__":
    while True:
        task_id = "t1" + secrets.token_hex(4)
        task.delay(task_id)
        print(task_id, flush=True)
        time.sleep(15)
