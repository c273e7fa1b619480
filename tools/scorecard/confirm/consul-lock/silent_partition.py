"""consul lock lets its child run on while its requests get no answer, beside the child of the next holder. It takes about a minute."""

import os
import signal
import socket
import subprocess
import tempfile
import threading
import time

SERVER = os.environ.get("SERVER", "127.0.0.1:8500")
JOB = "while :; do echo tick; sleep 0.1; done"


def forward(source, target, cut):
    try:
        while data := source.recv(65536):
            if not cut.is_set():
                target.sendall(data)
    except OSError:
        pass


def proxy(listener, cut):
    while True:
        client, server = listener.accept()[0], socket.create_connection(SERVER.rsplit(":", 1))
        threading.Thread(target=forward, args=(client, server, cut), daemon=True).start()
        threading.Thread(target=forward, args=(server, client, cut), daemon=True).start()


def start(address, lock):
    log = tempfile.TemporaryFile()
    process = subprocess.Popen(["consul", "lock", "-http-addr", address, lock, JOB], stdout=log, env={**os.environ, "SHELL": "/bin/sh"})
    process.ticks = lambda: os.fstat(log.fileno()).st_size
    return process


def pair(lock):
    """Starts a holder and a standby, and returns them with an event that drops all data of the holder."""
    listener, cut = socket.create_server(("127.0.0.1", 0)), threading.Event()
    threading.Thread(target=proxy, args=(listener, cut), daemon=True).start()
    holder = start(f"127.0.0.1:{listener.getsockname()[1]}", lock)
    while not holder.ticks():
        time.sleep(0.1)
    return holder, start(SERVER, lock), cut


*control, _ = pair(f"control-{os.getpid()}")
*partitioned, cut = pair(f"cut-{os.getpid()}")
cut.set()
began = time.monotonic()
while not partitioned[1].ticks() and time.monotonic() < began + 90:  # twice the session's TTL, and then the lock delay
    time.sleep(0.1)
takeover = time.monotonic() - began
time.sleep(9)
processes = control + partitioned
before = [process.ticks() for process in processes]
time.sleep(1)
working = [process.ticks() > ticks for process, ticks in zip(processes, before)]
for process in processes:
    process.send_signal(signal.SIGTERM)  # which makes it end its child
time.sleep(2)
for process in processes:
    process.kill()
if working == [True, False, True, True]:
    print("control: of two processes with no fault, only the first ran its child")
    print(f"reproduced: the standby started its child {takeover:.0f} s after the holder was cut off, and both children still ran 10 s later")
else:
    print(f"not reproduced: the children that ran were {working[:2]} in the control, and {working[2:]} in the partition")
