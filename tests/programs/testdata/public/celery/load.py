import time

from tasks import work

while True:
    id = f"t{time.time_ns()}"
    work.delay(id)
    print(id, flush=True)
    time.sleep(0.5)
