"""nats-semaphore with one slot: a key in a NATS JetStream bucket with a TTL, renewed in the background."""

import asyncio
import threading

import lockproof

import nats
from nats_semaphore import NatsSemaphoreContext, SemaphoreBucketConfig

TRY_TIMEOUT = 0.2  # the library cannot try without waiting, and its timeout includes its requests

loop = asyncio.new_event_loop()
thread = threading.Thread(target=loop.run_forever, daemon=True)
thread.start()


def run(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, loop).result()


class NatsSemaphore(lockproof.Adapter):
    name = "nats-semaphore"
    lease = "renewed"

    def connect(self):
        self.connection = run(nats.connect(f"nats://{self.env.address}"))
        self.contexts = {}

    def semaphore(self, call):
        # Each acquire leaves a consumer for five minutes, and a bucket can have 1,000. With a bucket
        # for each lock, one probe does not use up those of the next.
        if call.key not in self.contexts:
            bucket = SemaphoreBucketConfig(bucket=call.key, ttl=self.env.ttl)
            self.contexts[call.key] = NatsSemaphoreContext(self.connection, bucket=bucket)
        return self.contexts[call.key].semaphore(call.name, slot_count=1)

    def try_acquire(self, call):
        return run(self.wait(call, timeout=TRY_TIMEOUT))

    def acquire(self, call):
        return run(self.wait(call))

    async def wait(self, call, **options):
        task = asyncio.current_task()
        call.on_cancel(lambda: loop.call_soon_threadsafe(task.cancel))
        renew_interval = self.env.renew_every if call.renew else 0
        try:
            return await self.semaphore(call).acquire(renew_interval=renew_interval, **options)
        except nats.errors.TimeoutError:  # of a request, not of the wait
            raise
        except asyncio.TimeoutError:
            return None

    def release(self, lock):
        run(lock.release())

    def disconnect(self):
        try:
            run(self.connection.close())
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.close()


NatsSemaphore().run()
