# An arq job and its worker's settings. Run as a script, this file submits jobs.
# A job stays queued while it runs, and is reserved for its timeout and a fixed 10 s more.
import asyncio
import os
import secrets

import httpx
from arq import Retry, create_pool
from arq.connections import RedisSettings


async def task(ctx, task_id):
    try:
        async with httpx.AsyncClient(timeout=None, verify=False) as client:
            (await client.post(os.environ["LOCKPROOF_WORK"], content=task_id)).raise_for_status()
    except (asyncio.CancelledError, httpx.HTTPError):
        raise Retry from None  # Otherwise a job that times out or fails has failed for good.


class Settings:
    redis_settings = RedisSettings.from_dsn(os.environ["REDIS_URL"])
    functions = [task]
    job_timeout = 2
    max_jobs = 1
    max_tries = 25


async def load():
    queue = await create_pool(Settings.redis_settings)
    while True:
        task_id = secrets.token_hex(4)
        await queue.enqueue_job("task", task_id)
        print(task_id, flush=True)
        await asyncio.sleep(0.5)


if __name__ == "__main__":
    asyncio.run(load())
