# A Dramatiq actor. Run as a script, this file sends it messages.
# Each fetch and each send requeues the messages of workers that have been silent for 3 s.
import os
import secrets
import time

import dramatiq
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(url=os.environ["REDIS_URL"], heartbeat_timeout=3000, maintenance_chance=1_000_000)
dramatiq.set_broker(broker)


@dramatiq.actor
def task(task_id):
    # Dramatiq sends sys.stdout through its main process, where a crash would lose lines.
    os.write(1, f"begin {task_id}\n".encode())
    time.sleep(0.3)
    os.write(1, f"end {task_id}\n".encode())


if __name__ == "__main__":
    while True:
        task_id = secrets.token_hex(4)
        task.send(task_id)
        print(task_id, flush=True)
        time.sleep(0.5)
