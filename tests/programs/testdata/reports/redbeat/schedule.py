import os

from celery import Celery

app = Celery("schedule", broker=os.environ["REDIS_URL"])
app.conf.update(
    beat_scheduler="redbeat.RedBeatScheduler",
    beat_max_loop_interval=0.5,
    beat_schedule={"report": {"task": "report", "schedule": 0.5}},
    redbeat_lock_timeout=3,
)
