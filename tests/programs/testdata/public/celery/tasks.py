import os
import time

from celery import Celery

app = Celery("tasks", broker=os.environ["REDIS_URL"])
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    broker_transport_options={"visibility_timeout": 2, "unacked_restore_interval": 1, "unacked_restore_throttle": 1},
    result_backend_transport_options={"visibility_timeout": 2},
    visibility_timeout=2,
    worker_redirect_stdouts=False,
)


@app.task
def work(id):
    os.write(1, f"begin {id}\n".encode())
    time.sleep(0.3)
    os.write(1, f"end {id}\n".encode())
