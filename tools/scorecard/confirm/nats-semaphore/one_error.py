"""One lost renewal ends all renewals, and a second client gets the only slot."""

import asyncio
import logging
import os

import nats
from nats.js.errors import KeyNotFoundError
from nats_semaphore import NatsSemaphoreContext, SemaphoreBucketConfig

HOST, PORT = os.environ.get("SERVER", "127.0.0.1:4222").split(":")
TTL, RENEW = 15, 2  # the lost renewal times out after 7 s, so three more would fit into the lease
logging.disable(logging.ERROR)
drop_next_write = asyncio.Event()


async def forward(reader, writer, requests):
    while data := await reader.read(65536):
        if requests and b"PUB $KV." in data and drop_next_write.is_set():
            drop_next_write.clear()
            continue
        writer.write(data)


async def proxy(reader, writer):
    upstream = await asyncio.open_connection(HOST, PORT)
    await asyncio.gather(forward(reader, upstream[1], True), forward(upstream[0], writer, False), return_exceptions=True)


async def semaphore(port, bucket):
    connection = await nats.connect(f"nats://{HOST}:{port}")
    return NatsSemaphoreContext(connection, SemaphoreBucketConfig(bucket=bucket, ttl=TTL)).semaphore("s", slot_count=1)


async def two_holders(port, bucket, fault):
    a, b = await semaphore(port, bucket), await semaphore(PORT, bucket)
    async with a.lock(renew_interval=RENEW):
        if fault:
            drop_next_write.set()
        try:
            await b.acquire(timeout=1.5 * TTL, renew_interval=RENEW)
        except asyncio.TimeoutError:
            return False
        except KeyNotFoundError:  # the key expired between the two requests of nats-py's create
            await b.acquire(timeout=RENEW, renew_interval=RENEW)
        return True


async def main():
    port = (await asyncio.start_server(proxy, HOST, 0)).sockets[0].getsockname()[1]
    control, faulty = await asyncio.gather(two_holders(PORT, f"c{os.getpid()}", False), two_holders(port, f"f{os.getpid()}", True))
    if control or not faulty:
        print(f"not reproduced: two holders without a fault: {control}; after one lost renewal: {faulty}", flush=True)
    else:
        print("control: A kept the only slot for one and a half leases, and B's wait timed out")
        print("reproduced: after one lost renewal, B acquired the only slot while A was inside its async with block", flush=True)
    os._exit(0)


asyncio.run(main())
