import asyncio
import os
import time

from docket import Docket

from tasks import work


async def main():
    async with Docket(url=os.environ["REDIS_URL"]) as docket:
        while True:
            id = f"t{time.time_ns()}"
            await docket.add(work)(id)
            print(id, flush=True)
            await asyncio.sleep(0.5)


asyncio.run(main())
