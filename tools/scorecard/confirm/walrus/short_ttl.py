"""With a ttl under a second, a waiter sleeps on after the lock has expired."""

import os
import threading
import time

import walrus

HOST, PORT = os.environ.get("SERVER", "127.0.0.1:6379").rsplit(":", 1)
WAIT = 15


def connect():
    return walrus.Database(HOST, int(PORT), password=os.environ.get("SERVER_PASSWORD") or None)


def waiter(ttl):
    name, result = f"ttl-{ttl}-{os.getpid()}", []
    b = connect().lock(name, ttl=ttl)

    def wait():
        start = time.time()
        try:
            result.append(b.acquire())
        except Exception as e:
            result.append(f"{e!r} after {time.time() - start:.0f} s")

    assert connect().lock(name, ttl=ttl).acquire()  # A never releases, as after a crash
    thread = threading.Thread(target=wait, daemon=True)
    thread.start()
    thread.join(WAIT)
    if result == [True]:
        return "acquired"
    assert not connect().exists(b.key)
    return f"raised {result[0]}" if result else f"still waited after {WAIT} s"


control, seen = waiter(1000), waiter(999)
if control == "acquired" and seen != "acquired":
    print("control: with a ttl of 1000 ms, B acquired once A's lease had expired")
    print(f"reproduced: with a ttl of 999 ms, A's lease expired and the lock was free, but B {seen}")
else:
    print(f"not reproduced: {seen}; control: {control}")
