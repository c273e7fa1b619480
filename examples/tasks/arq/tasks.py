# An arq job and its worker's settings. Run as a script, this file submits jobs.
# A job stays queued while it runs, and is reserved for its timeout and a fixed 10 s more.
import asyncio
import os
import secrets

from arq import Retry, create_pool
from arq.connections import RedisSettings


async def task(ctx, task_id):
    print(f"begin {task_id}", flush=True)
    try:
        await asyncio.sleep(0.3)
    except asyncio.CancelledError:
        raise Retry from None  # Otherwise a job that times out has failed for good.
    print(f"end {task_id}", flush=True)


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
