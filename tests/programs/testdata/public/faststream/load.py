import asyncio
import os
import time

from faststream.nats import NatsBroker


async def main():
    broker = NatsBroker(os.environ["NATS_URL"], logger=None)
    await broker.connect()
    while True:
        id = f"t{time.time_ns()}"
        await broker.publish(id, "tasks", stream="tasks")
        print(id, flush=True)
        await asyncio.sleep(0.5)


asyncio.run(main())
