"""A correct queue whose tasks are files, which a worker locks while it runs them.

worker.py DIR runs tasks, and worker.py DIR N submits N of them each second.
"""

import fcntl
import os
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path


def submit(queue: Path, per_second: int) -> None:
    while True:
        task = f"task-{time.monotonic_ns()}"
        (queue / task).touch()
        os.write(1, f"{task}\n".encode())
        time.sleep(1 / per_second)


def work(queue: Path) -> None:
    while True:
        for task in sorted(queue.glob("task-*")):
            with suppress(FileNotFoundError, BlockingIOError), task.open() as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if task.exists():  # or another worker has finished it meanwhile
                    os.write(1, f"begin {task.name}\n".encode())
                    time.sleep(0.3)
                    os.write(1, f"end {task.name}\n".encode())
                    task.unlink()
        time.sleep(0.2)


if len(sys.argv) > 2:
    submit(Path(sys.argv[1]), int(sys.argv[2]))
for _ in range(8):
    threading.Thread(target=work, args=[Path(sys.argv[1])]).start()
