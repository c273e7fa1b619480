"""A non-blocking acquire that loses its connection while it cleans up leaves its node, which blocks everybody."""

import os
import socket
import struct
import threading

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout

SERVER = os.environ.get("SERVER", "127.0.0.1:2181")
DELETE = struct.pack(">i", 2)  # the opcode, which follows a request's length and xid
drop_next_delete = threading.Event()


def forward(source, target, requests):
    try:
        while data := source.recv(65536):
            if requests and data[8:12] == DELETE and drop_next_delete.is_set():
                drop_next_delete.clear()
                break
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
        source.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass


def proxy(listener):
    while True:
        client, server = listener.accept()[0], socket.create_connection(SERVER.rsplit(":", 1))
        threading.Thread(target=forward, args=(client, server, True), daemon=True).start()
        threading.Thread(target=forward, args=(server, client, False), daemon=True).start()


def free_afterwards(path):
    """Has b try while a holds the lock, and reports whether a can have it again after its release."""
    with a.Lock(path):
        assert not b.Lock(path).acquire(blocking=False)
    try:
        return a.Lock(path).acquire(timeout=12)
    except LockTimeout:
        return False


listener = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=proxy, args=(listener,), daemon=True).start()
a = KazooClient(SERVER, timeout=4)
b = KazooClient(f"127.0.0.1:{listener.getsockname()[1]}", timeout=4)
a.start()
b.start()
path = f"/leaked-node-{os.getpid()}"

control = free_afterwards(path + "-control")
drop_next_delete.set()
if not control:
    print("not reproduced: the lock was blocked without a fault")
elif free_afterwards(path):
    print("not reproduced: the lock was free")
else:
    print("control: after acquire(blocking=False) returned False and the holder released, the lock was free")
    print("reproduced: with the connection closed at its delete, the node of the failed try blocked the free lock for three session timeouts")
