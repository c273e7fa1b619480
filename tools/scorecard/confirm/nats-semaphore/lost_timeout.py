"""Before Python 3.12, an acquire in a busy event loop can miss its timeout and wait for ever."""

import asyncio
import os
import time

import nats
from nats_semaphore import NatsSemaphoreContext, SemaphoreBucketConfig

TIMEOUTS = [0.1 + 0.01 * i for i in range(30)]
WAIT_LIMIT = 10


async def other_work():
    while True:
        time.sleep(0.02)
        await asyncio.sleep(0)


async def overrun(semaphore, timeouts):
    """Returns the first timeout that an acquire of the held semaphore ignored, or None."""
    for timeout in timeouts:
        call = asyncio.create_task(semaphore.acquire(timeout=timeout))
        if not (await asyncio.wait([call], timeout=WAIT_LIMIT))[0]:
            return timeout
        assert isinstance(call.exception(), asyncio.TimeoutError)
    return None


async def main():
    connection = await nats.connect("nats://" + os.environ.get("SERVER", "127.0.0.1:4222"))
    bucket = SemaphoreBucketConfig(bucket=f"t{os.getpid()}", ttl=600)
    semaphore = NatsSemaphoreContext(connection, bucket).semaphore("s", slot_count=1)
    await semaphore.acquire()
    control = await overrun(semaphore, TIMEOUTS)
    _busy = asyncio.create_task(other_work())
    ignored = await overrun(semaphore, TIMEOUTS)
    if control or not ignored:
        print(f"not reproduced: ignored timeout in an idle loop: {control}; in a busy one: {ignored}", flush=True)
    else:
        print("control: in an idle event loop, every acquire of the held semaphore timed out")
        print(f"reproduced: in a busy one, acquire(timeout={ignored:.2f}) had not returned after {WAIT_LIMIT} s", flush=True)
    os._exit(0)


asyncio.run(main())
