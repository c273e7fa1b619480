"""Submits a video twice a second, and prints the ID of each that was stored."""

import asyncio
import os
import uuid

import nats


async def main():
    nc = await nats.connect(os.environ["NATS_URL"], reconnect_time_wait=0.5)
    js = nc.jetstream()
    while True:
        video = str(uuid.uuid4())
        await js.publish("videos", video.encode(), timeout=1)
        print(video, flush=True)
        await asyncio.sleep(0.5)


asyncio.run(main())
