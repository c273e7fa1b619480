import os
import time


def work(id):
    os.write(1, f"begin {id}\n".encode())
    time.sleep(0.3)
    os.write(1, f"end {id}\n".encode())
