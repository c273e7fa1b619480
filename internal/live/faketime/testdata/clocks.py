"""For each line of input, waits in every way, and prints: wall clock, monotonic clock, shortest wait."""
import asyncio
import select
import sys
import threading
import time

WAIT = 0.05
WAITS = [
    time.sleep,
    threading.Event().wait,
    lambda seconds: select.select([], [], [], seconds),
    lambda seconds: asyncio.run(asyncio.sleep(seconds)),
]


def measure(wait):
    began = time.monotonic_ns()
    wait(WAIT)
    return time.monotonic_ns() - began


for _ in sys.stdin:
    wall = time.time_ns()
    print(wall, time.monotonic_ns(), min(map(measure, WAITS)), flush=True)
