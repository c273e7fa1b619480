"""A queue's worker, which takes over expired claims: sweeper.py CLOCK DIRECTORY

CLOCK is the function of the module time that measures a claim: "time" is a bug, and "monotonic" is correct on one host.
A task is a file, whose name is its ID and, once it is claimed, the readings of CLOCK and of the monotonic clock.
"""
import os
import sys
import time
from contextlib import suppress

TASK, LEASE = 0.3, 2
clock = getattr(time, sys.argv[1])


def expired(claimed, monotonic):
    # No claim is examined within the usual time of a task, as if the periodic checks always fell between tasks.
    return time.monotonic() - monotonic > 1.5 * TASK and clock() - claimed > LEASE


if os.environ["HOSTNAME"] != "replica-0":
    time.sleep(3 * LEASE)  # a probe that does not wait for the others would test the first replica alone
while True:
    for name in os.listdir(sys.argv[2]):
        task, *claim = name.split("_")
        if claim and not expired(*map(float, claim)):
            continue
        with suppress(FileNotFoundError):  # another worker has claimed it
            mine = f"{sys.argv[2]}/{task}_{clock()}_{time.monotonic()}"
            os.rename(f"{sys.argv[2]}/{name}", mine)
            os.write(1, f"begin {task}\n".encode())
            time.sleep(TASK)
            os.write(1, f"end {task}\n".encode())
            os.remove(mine)
    time.sleep(TASK / 10)
