"""Creates the stream and the consumer that the workers share."""

import asyncio
import os

import nats
from nats.js.api import AckPolicy, RetentionPolicy, StorageType


async def main():
    async with await nats.connect(os.environ["NATS_URL"]) as nc:
        js = nc.jetstream()
        await js.add_stream(
            name="VIDEOS",
            subjects=["videos"],
            retention=RetentionPolicy.WORK_QUEUE,
            storage=StorageType.FILE,
        )
        await js.add_consumer(
            "VIDEOS",
            durable_name="transcoders",
            ack_policy=AckPolicy.EXPLICIT,
            ack_wait=2,
            max_deliver=-1,
        )


asyncio.run(main())
