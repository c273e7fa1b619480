import asyncio
import os

import nats


async def main():
    async with await nats.connect(os.environ["NATS_URL"]) as client:
        await client.jetstream().add_stream(name="tasks", subjects=["tasks"])


asyncio.run(main())
