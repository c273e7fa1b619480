import logging
import time

import django

django.setup()

from django_q.tasks import async_task  # needs the settings

logging.disable(logging.INFO)  # print only the IDs
while True:
    id = f"t{time.time_ns()}"
    async_task("tasks.work", id)
    print(id, flush=True)
    time.sleep(0.5)
