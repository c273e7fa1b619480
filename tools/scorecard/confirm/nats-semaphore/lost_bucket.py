"""A context never provisions its bucket again. The script deletes it, as a restart of the server does to a bucket in memory."""

import asyncio
import os

import nats
from nats.js.api import StorageType
from nats.js.errors import NotFoundError
from nats_semaphore import NatsSemaphoreContext, SemaphoreBucketConfig


async def works(context):
    try:
        async with context.semaphore("s", slot_count=1).lock():
            return True
    except NotFoundError:
        return False


async def successes(connection, bucket, lose):
    config = SemaphoreBucketConfig(bucket=bucket)
    assert config.storage == StorageType.MEMORY
    context = NatsSemaphoreContext(connection, config)
    assert await works(context)
    if lose:
        await connection.jetstream().delete_key_value(bucket)
    count = 0
    for _ in range(10):
        count += await works(context)
        await asyncio.sleep(1)
    assert await works(NatsSemaphoreContext(connection, config))
    return count


async def main():
    connection = await nats.connect("nats://" + os.environ.get("SERVER", "127.0.0.1:4222"))
    control, lost = await asyncio.gather(successes(connection, f"c{os.getpid()}", False), successes(connection, f"l{os.getpid()}", True))
    await connection.close()
    if (control, lost) == (10, 0):
        print("control: ten acquires in ten seconds succeeded")
        print("reproduced: with its bucket deleted, as by a restart, all ten acquires of a context failed; a new context worked at once")
    else:
        print(f"not reproduced: {control} of ten acquires succeeded in the control, and {lost} after the loss of the bucket")


asyncio.run(main())
