"""A scheduler whose Lease requests get no answer binds pods until 17 s after its last renewal, with a lease of 15 s."""

import atexit
import contextlib
import json
import os
import select
import socket
import ssl
import subprocess
import threading
import time
import urllib.request

SERVER, TOKEN = os.environ.get("SERVER", "127.0.0.1:6443"), os.environ["SERVER_TOKEN"]
TLS = ssl._create_unverified_context()
TLS.maximum_version = ssl.TLSVersion.TLSv1_2  # which sends nothing unasked, so select works
POD = {"tolerations": [{"operator": "Exists"}], "containers": [{"name": "main", "image": "none"}]}


def create(path, body):
    headers = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
    urllib.request.urlopen(urllib.request.Request(f"https://{SERVER}{path}", json.dumps(body).encode(), headers), context=TLS).close()


def relay(client, state):
    """Forwards plain HTTP to the server, applies the fault to Lease requests, and notes when renewals and bindings succeed."""
    with contextlib.suppress(OSError), client, TLS.wrap_socket(socket.create_connection(SERVER.rsplit(":", 1))) as server:
        request, sent = b"", 0
        while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
            if source is server:
                if data.startswith(b"HTTP/1.1 20") and request.startswith(b"PUT") and b"/leases/" in request:
                    state["renewed"] = time.monotonic()
                if data.startswith(b"HTTP/1.1 201") and b"/binding" in request:
                    state["bound"].append(sent)
                client.sendall(data)
                continue
            if b" HTTP/1.1\r\n" in data:
                request, sent = data.split(b"\r\n")[0], time.monotonic()
            if b"/leases/" not in request or not state["fault"]:
                server.sendall(data.replace(b" HTTP/1.1\r\n", f" HTTP/1.1\r\nAuthorization: Bearer {TOKEN}\r\n".encode(), 1))
            elif state["fault"] == "refuse":
                client.sendall(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                return


def proxy(listener, state):
    while True:
        threading.Thread(target=relay, args=(listener.accept()[0], state), daemon=True).start()


def bindings(fault):
    """Creates pods until the scheduler exits. Returns when each accepted binding was sent, in seconds after the last renewal."""
    listener, state = socket.create_server(("127.0.0.1", 0)), {"fault": None, "renewed": None, "bound": []}
    threading.Thread(target=proxy, args=(listener, state), daemon=True).start()
    scheduler = subprocess.Popen(["kube-scheduler", f"--master=http://127.0.0.1:{listener.getsockname()[1]}", "--secure-port=0",
                                  f"--leader-elect-resource-name={fault}-{os.getpid()}"], stderr=subprocess.DEVNULL)
    atexit.register(scheduler.kill)
    while scheduler.poll() is None:
        create("/api/v1/namespaces/default/pods", {"metadata": {"generateName": "pod-"}, "spec": POD})
        if state["renewed"] and state["bound"]:
            state["fault"] = fault
        time.sleep(0.2)
    return [sent - state["renewed"] for sent in state["bound"]]


create("/api/v1/nodes", {"metadata": {"generateName": "node-"}, "status": {"allocatable": {"pods": "1000"}}})
control, dropped = bindings("refuse"), bindings("drop")
if max(control) < 15 < max(dropped):
    print(f"control: with its Lease requests refused at once, it bound its last pod {max(control):.0f} s after its last renewal")
    print(f"reproduced: with its Lease requests unanswered, it bound {sum(t > 15 for t in dropped)} pods after its lease of 15 s had expired, "
          f"the last one {max(dropped):.0f} s after its last renewal")
else:
    print(f"not reproduced: the last binding came {max(control):.1f} s after the last renewal in the control, and {max(dropped):.1f} s with no answers")
