"""A Celery application whose scheduler, RedBeat, sends a task five times a second."""

import os

from celery import Celery

app = Celery(broker=os.environ["REDIS_URL"])
app.conf.update(
    redbeat_redis_url=os.environ["REDIS_URL"],
    redbeat_lock_timeout=3,
    beat_max_loop_interval=0.5,
    beat_schedule={"report": {"task": "report", "schedule": 0.2}},
)
