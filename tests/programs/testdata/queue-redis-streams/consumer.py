"""A consumer of a Redis stream that prefetches entries for three threads.

Only the main thread talks to Redis. Twice a second it acknowledges, in one batch,
the entries whose handlers have succeeded, resets the idle time of those that it
still holds, and adopts entries that have been idle for 3 s. So an entry stays
pending until it is done, and is repeated only if its consumer died or lost touch.
After an error, and on SIGTERM, the entries that have not begun are dropped without
an acknowledgment, for any consumer to adopt. Running handlers always finish.
"""

import os
import signal
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import redis

STREAM = "orders"
GROUP = "billing"
THREADS = 3
PREFETCH = 6
MIN_IDLE_MS = 3000


def handle(fields):
    print(f"begin {fields['order']}\n", end="", flush=True)
    time.sleep(0.3)
    print(f"end {fields['order']}\n", end="", flush=True)


def succeeded(future):
    return not future.cancelled() and future.exception() is None


class Consumer:
    def __init__(self, url):
        self.redis = redis.Redis.from_url(
            url, decode_responses=True, socket_timeout=1, socket_connect_timeout=1
        )
        self.name = uuid.uuid4().hex
        self.executor = ThreadPoolExecutor(THREADS)
        self.held = {}  # The future of each entry that is not yet acknowledged.
        self.cursor = "0-0"
        self.stopping = False

    def stop(self, signum, frame):
        self.stopping = True

    def submit(self, entries):
        for entry, fields in entries:
            if entry not in self.held:
                self.held[entry] = self.executor.submit(handle, fields)

    def acknowledge(self):
        ended = [entry for entry, future in self.held.items() if future.done()]
        batch = [entry for entry in ended if succeeded(self.held[entry])]
        if batch:
            self.redis.xack(STREAM, GROUP, *batch)
        for entry in ended:
            del self.held[entry]

    def keep_and_adopt(self):
        if self.held:
            self.redis.xclaim(STREAM, GROUP, self.name, 0, list(self.held), justid=True)
        if room := PREFETCH - len(self.held):
            self.cursor, entries, _ = self.redis.xautoclaim(
                STREAM, GROUP, self.name, MIN_IDLE_MS, self.cursor, count=room
            )
            self.submit(entries)

    def fetch(self):
        room = PREFETCH - len(self.held)
        if room == 0:
            time.sleep(0.1)
            return
        for _, entries in self.redis.xreadgroup(
            GROUP, self.name, {STREAM: ">"}, count=room, block=250
        ):
            self.submit(entries)

    def run(self):
        due = time.monotonic()
        while not self.stopping:
            try:
                if time.monotonic() >= due:
                    self.acknowledge()
                    self.keep_and_adopt()
                    due = time.monotonic() + 0.5
                self.fetch()
            except redis.RedisError as error:
                print(f"redis: {error}", file=sys.stderr)
                for future in self.held.values():
                    future.cancel()
                time.sleep(0.3)
        self.executor.shutdown(cancel_futures=True)
        self.acknowledge()


if __name__ == "__main__":
    consumer = Consumer(os.environ["REDIS_URL"])
    signal.signal(signal.SIGTERM, consumer.stop)
    consumer.run()
