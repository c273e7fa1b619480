"""etcdctl lock lets its command run on after its session has expired, beside the command of the next holder."""

import os
import signal
import socket
import subprocess
import tempfile
import threading
import time

SERVER = os.environ.get("SERVER", "127.0.0.1:2379")
JOB = "while :; do echo tick; sleep 0.1; done"
connected = threading.Event()


def forward(source, target):
    try:
        while data := source.recv(65536):
            connected.wait()
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass


def proxy():
    while True:
        client, server = listener.accept()[0], socket.create_connection(SERVER.rsplit(":", 1))
        threading.Thread(target=forward, args=(client, server), daemon=True).start()
        threading.Thread(target=forward, args=(server, client), daemon=True).start()


def start(endpoint, lock):
    log = tempfile.TemporaryFile()
    process = subprocess.Popen(["etcdctl", "--endpoints", endpoint, "lock", "--ttl", "3", lock, "--", "sh", "-c", JOB], stdout=log, start_new_session=True)
    process.ticks = lambda: os.fstat(log.fileno()).st_size
    return process


def working(lock, outage):
    """Cuts the holder off for some seconds, and reports which commands run two leases after it is back."""
    connected.set()
    first = start(f"127.0.0.1:{listener.getsockname()[1]}", lock)
    while not first.ticks():
        time.sleep(0.1)
    second = start(SERVER, lock)
    connected.clear()
    time.sleep(outage)
    connected.set()
    time.sleep(6)
    before = first.ticks(), second.ticks()
    time.sleep(1)
    for process in first, second:
        os.killpg(process.pid, signal.SIGKILL)
    return first.ticks() > before[0], second.ticks() > before[1]


listener = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=proxy, daemon=True).start()
control, cut = working(f"control-{os.getpid()}", 0), working(f"cut-{os.getpid()}", 6)
if control == (True, False) and cut == (True, True):
    print("control: with no outage, only the first command ran")
    print("reproduced: after the holder was cut off for two leases, both commands still ran two leases after it was back")
else:
    print(f"not reproduced: the commands that ran were {control} in the control, and {cut} after the outage")
