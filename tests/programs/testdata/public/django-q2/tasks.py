import time


def work(id):
    print(f"begin {id}", flush=True)
    time.sleep(0.3)
    print(f"end {id}", flush=True)
