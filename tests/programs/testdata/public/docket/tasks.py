import asyncio

from docket import Retry


async def work(id: str, retry: Retry = Retry(attempts=5)):
    print(f"begin {id}", flush=True)
    await asyncio.sleep(0.3)
    print(f"end {id}", flush=True)


tasks = [work]
