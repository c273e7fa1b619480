"""A job that runs every second and never beside itself, and the recovery of stalled jobs."""

import os
import urllib.request

import procrastinate

LEASE = 3

app = procrastinate.App(
    connector=procrastinate.PsycopgConnector(conninfo=os.environ["DATABASE_URL"]),
    worker_defaults={
        "fetch_job_polling_interval": 1,
        "update_heartbeat_interval": 1,
        "stalled_worker_timeout": LEASE,
    },
)


@app.periodic(cron="* * * * * *")
@app.task(lock="report", queueing_lock="report", retry=5)
def report(timestamp):
    urllib.request.urlopen(os.environ["LOCKPROOF_WORK"], f"t{timestamp}".encode()).close()


@app.periodic(cron="* * * * * *")
@app.task(queueing_lock="recover")
async def recover(timestamp):
    for job in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=LEASE):
        await app.job_manager.retry_job(job)
