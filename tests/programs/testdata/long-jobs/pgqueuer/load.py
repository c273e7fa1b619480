"""Submits a task twice a second, and prints its ID."""

import asyncio
import os
import time

import asyncpg
from pgqueuer.db import AsyncpgDriver
from pgqueuer.queries import Queries


async def main():
    connection = await asyncpg.connect(os.environ["DATABASE_URL"])
    queries = Queries(AsyncpgDriver(connection))
    while True:
        task_id = f"t{time.time_ns() // 1_000_000}"
        await queries.enqueue("work", task_id.encode())
        print(task_id, flush=True)
        await asyncio.sleep(0.5)


asyncio.run(main())
