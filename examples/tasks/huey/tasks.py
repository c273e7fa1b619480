# A Huey task. Run as a script, this file submits tasks.
# On Redis a worker removes a task before it runs it, so a dead worker's task is lost by design.
import os
import secrets
import time

from huey import RedisHuey

huey = RedisHuey("tasks", url=os.environ["REDIS_URL"], results=False)


@huey.task()
def task(task_id):
    print(f"begin {task_id}", flush=True)
    time.sleep(0.3)
    print(f"end {task_id}", flush=True)


if __name__ == "__main__":
    import tasks  # Huey names a task after its module, which must not be __main__.

    while True:
        task_id = secrets.token_hex(4)
        tasks.task(task_id)
        print(task_id, flush=True)
        time.sleep(0.5)
