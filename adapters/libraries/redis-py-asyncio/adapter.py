"""redis.asyncio's Lock: a fixed lease. The kit is synchronous, so the event loop has a thread of its own."""

import lockproof

import asyncio
import threading

import redis
import redis.asyncio

loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def run(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, loop).result()


async def cancellable(call, function):
    """Awaits function in this task, which is cancelled once if the caller gives up."""
    tasks = [asyncio.current_task()]
    call.on_cancel(lambda: tasks and loop.call_soon_threadsafe(tasks.pop().cancel))
    await function()


class AsyncLock(lockproof.Adapter):
    name = f"redis.asyncio {redis.__version__}"
    lease = "fixed"

    def connect(self):
        self.redis = redis.asyncio.Redis(host=self.env.host, port=self.env.port, password=self.env.password)

    def try_acquire(self, call):
        lock = self.redis.lock(call.key, timeout=self.env.ttl)
        lock.call = call
        return lock if run(lock.acquire(blocking=False)) else None

    def is_valid(self, lock):
        return run(lock.owned())

    def release(self, lock):
        try:
            run(cancellable(lock.call, lock.release))  # returns only when the task has ended
        except redis.exceptions.LockError as e:
            raise lockproof.Lost from e

    def disconnect(self):
        loop.call_soon_threadsafe(loop.stop)


AsyncLock().run()
