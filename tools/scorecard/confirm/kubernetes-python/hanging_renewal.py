"""A leader whose renewal gets no answer is not told to stop, while another candidate starts to lead."""

import os
import socket
import threading
import time

import urllib3
from kubernetes import client
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

SERVER = os.environ.get("SERVER", "127.0.0.1:6443")
cut = threading.Event()


def forward(source, target):
    while data := source.recv(65536):
        if not cut.is_set():
            target.sendall(data)


def proxy():
    while True:
        near, far = listener.accept()[0], socket.create_connection(SERVER.rsplit(":", 1))
        threading.Thread(target=forward, args=(near, far), daemon=True).start()
        threading.Thread(target=forward, args=(far, near), daemon=True).start()


def candidate(address, lease, identity):
    """Starts a candidate, and returns an event that is set while it leads."""
    configuration = client.Configuration(host="https://" + address, api_key={"BearerToken": "Bearer " + os.environ["SERVER_TOKEN"]})
    configuration.verify_ssl = False
    client.Configuration.set_default(configuration)
    lock, leads = LeaseLock(lease, "default", identity), threading.Event()
    config = electionconfig.Config(lock, lease_duration=5, renew_deadline=2, retry_period=1, onstarted_leading=leads.set, onstopped_leading=leads.clear)
    threading.Thread(target=leaderelection.LeaderElection(config).run, daemon=True).start()
    return leads


def leaders(lease, drop):
    """Drops the leader's data from now on, if asked to, and reports who leads after four leases."""
    first = candidate(f"127.0.0.1:{listener.getsockname()[1]}", lease, "first")
    assert first.wait(30)
    second = candidate(SERVER, lease, "second")
    if drop:
        cut.set()
    time.sleep(20)
    return first.is_set(), second.is_set()


urllib3.disable_warnings()
listener = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=proxy, daemon=True).start()
control, dropped = leaders(f"control-{os.getpid()}", False), leaders(f"dropped-{os.getpid()}", True)
if control == (True, False) and dropped == (True, True):
    print("control: with no fault, only the first candidate led")
    print("reproduced: 20 s after its requests began to hang, with a renew_deadline of 2 s, the leader had not been told to stop, and the other candidate led")
else:
    print(f"not reproduced: the candidates that led were {control} in the control, and {dropped} with no answers")
