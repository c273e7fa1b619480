"""After a renewal whose reply was lost, a controller manager that cannot renew creates pods for 2 s after its lease of 15 s."""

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
LEASE_SECONDS = 15


def call(path, body=None):
    headers = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
    request = urllib.request.Request(f"https://{SERVER}{path}", body and json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, context=TLS) as response:
        return json.load(response)


class Proxy:
    """Forwards plain HTTP to the server. Once a pod exists, it applies the faults to the Lease's renewals, and then refuses its requests."""

    def __init__(self, faults):
        self.faults = faults  # for the next renewals, each "drop reply" or "none"
        self.created = []  # when each accepted request for a pod was sent
        self.listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.relay, args=(self.listener.accept()[0],), daemon=True).start()

    def relay(self, client):
        with contextlib.suppress(OSError), client, TLS.wrap_socket(socket.create_connection(SERVER.rsplit(":", 1))) as server:
            request, sent, fault = b"", 0, "none"
            while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
                if source is server:
                    if data.startswith(b"HTTP/1.1 201") and b"/pods" in request:
                        self.created.append(sent)
                    if fault != "drop reply":
                        client.sendall(data)
                    continue
                if b" HTTP/1.1\r\n" in data:
                    request, sent = data.split(b"\r\n")[0], time.monotonic()
                    if b"/leases/" in request and not self.faults:
                        client.sendall(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                        return
                    if request.startswith(b"PUT") and b"/leases/" in request and self.created:
                        fault = self.faults.pop(0)
                server.sendall(data.replace(b" HTTP/1.1\r\n", f" HTTP/1.1\r\nAuthorization: Bearer {TOKEN}\r\n".encode(), 1))


def pods(lease, faults):
    """Creates replica sets until the manager exits. Returns when it created each pod, in seconds after the Lease was last seen to change."""
    proxy = Proxy(faults)
    manager = subprocess.Popen(["kube-controller-manager", f"--master=http://127.0.0.1:{proxy.listener.getsockname()[1]}", "--secure-port=0",
                                "--controllers=replicaset", f"--leader-elect-resource-name={lease}"], stderr=subprocess.DEVNULL)
    atexit.register(manager.kill)
    first_seen = {}  # for each version of the Lease, which is how a standby judges it
    while manager.poll() is None:
        if proxy.created:
            version = call(f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{lease}")["metadata"]["resourceVersion"]
            first_seen.setdefault(version, time.monotonic())
        labels = {"app": f"set-{time.time_ns()}"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "none"}]}}
        call("/apis/apps/v1/namespaces/default/replicasets",
             {"metadata": {"name": labels["app"]}, "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}})
        time.sleep(0.3)
    assert proxy.created, f"the manager exited with status {manager.returncode} before it had created a pod"
    return [sent - max(first_seen.values()) for sent in proxy.created]


control = pods(f"control-{os.getpid()}", ["none", "none"])
dropped = pods(f"dropped-{os.getpid()}", ["drop reply", "none"])
if max(control) < LEASE_SECONDS < max(dropped):
    print(f"control: with every reply delivered before the refusals, it created its last pod {max(control):.0f} s after the Lease last changed")
    print(f"reproduced: with one reply lost, it created {sum(t > LEASE_SECONDS for t in dropped)} pods after its lease of 15 s had expired, "
          f"the last one {max(dropped):.0f} s after the Lease last changed")
else:
    print(f"not reproduced: the last pod came {max(control):.1f} s after the last change in the control, and {max(dropped):.1f} s with a lost reply")
