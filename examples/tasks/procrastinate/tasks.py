# A Procrastinate application, which must be imported and not run as a script. Its load() submits jobs.
# Every 2 s, a periodic task retries the jobs of workers that have had no heartbeat for 3 s.
import asyncio
import os
import secrets
import time

from procrastinate import App, PsycopgConnector

app = App(
    connector=PsycopgConnector(conninfo=os.environ["DATABASE_URL"], min_size=1, max_size=2),
    worker_defaults={"fetch_job_polling_interval": 0.5, "update_heartbeat_interval": 1, "stalled_worker_timeout": 3},
)


@app.task(name="task", retry=True)
async def task(task_id):
    print(f"begin {task_id}", flush=True)
    await asyncio.sleep(0.3)
    print(f"end {task_id}", flush=True)


@app.periodic(cron="* * * * * */2")
@app.task(name="recover", queueing_lock="recover", priority=1)
async def recover(timestamp):
    for job in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=3):
        await app.job_manager.retry_job(job)


def load():
    with app.open():
        while True:
            task_id = secrets.token_hex(4)
            task.defer(task_id=task_id)
            print(task_id, flush=True)
            time.sleep(0.5)
