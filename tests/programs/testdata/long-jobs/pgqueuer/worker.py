"""A PgQueuer worker that takes over jobs whose heartbeat is three seconds old."""

import asyncio
import os
import signal
import urllib.request
from datetime import timedelta

import asyncpg
from pgqueuer.db import AsyncpgDriver
from pgqueuer.qm import QueueManager


def post(task_id):
    urllib.request.urlopen(os.environ["LOCKPROOF_WORK"], task_id).close()


async def main():
    connection = await asyncpg.connect(os.environ["DATABASE_URL"])
    manager = QueueManager(AsyncpgDriver(connection))

    @manager.entrypoint("work", retry_timer=timedelta(seconds=3))
    async def work(job):
        await asyncio.to_thread(post, job.payload)

    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, manager.shutdown.set)
    await manager.run(dequeue_timeout=timedelta(seconds=1))


asyncio.run(main())
