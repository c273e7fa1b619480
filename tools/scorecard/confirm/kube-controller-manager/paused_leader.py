"""A controller manager that was paused past its lease creates pods for another RenewDeadline, although it has seen its successor."""

import atexit
import json
import os
import pathlib
import signal
import ssl
import subprocess
import tempfile
import time
import urllib.request

SERVER, TOKEN = os.environ.get("SERVER", "127.0.0.1:6443"), os.environ["SERVER_TOKEN"]
TLS = ssl._create_unverified_context()
PODS = "/api/v1/namespaces/default/pods"


def call(path, body=None):
    headers = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
    request = urllib.request.Request(f"https://{SERVER}{path}", body and json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, context=TLS) as response:
        return [json.loads(line) for line in response]


def start(lease):
    process = subprocess.Popen(["kube-controller-manager", "--kubeconfig", kubeconfig.name, "--secure-port=0", "-v=2", "--controllers=replicaset",
                                "--leader-elect-resource-name", lease], stderr=(log := tempfile.NamedTemporaryFile("a")))
    atexit.register(process.kill)
    process.count = lambda text: pathlib.Path(log.name).read_text().lower().count(text)
    return process


def await_lease(process):
    while not process.count("successfully acquired lease"):
        assert process.poll() is None
        time.sleep(0.1)


def created(lease, pause):
    """Pauses the leader until the standby leads, if asked to. Returns how many pods are then created for ten replica sets of one."""
    await_lease(first := start(lease))
    second = start(lease)
    time.sleep(2)  # for the controller to start
    if pause:
        first.send_signal(signal.SIGSTOP)
        await_lease(second)
        first.send_signal(signal.SIGCONT)
    time.sleep(3)  # in which it reads the Lease twice
    version = call(PODS)[0]["metadata"]["resourceVersion"]
    for i in range(10):
        labels = {"app": f"{lease}-{i}"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "none"}]}}
        call("/apis/apps/v1/namespaces/default/replicasets",
             {"metadata": {"name": labels["app"]}, "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}})
        time.sleep(0.4)
    events = call(f"{PODS}?watch=1&timeoutSeconds=3&resourceVersion={version}")
    first.kill()
    second.kill()
    return sum(event["type"] == "ADDED" for event in events)


kubeconfig = tempfile.NamedTemporaryFile("w")
json.dump({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}], "users": [{"name": "u", "user": {"token": TOKEN}}],
           "clusters": [{"name": "c", "cluster": {"server": "https://" + SERVER, "insecure-skip-tls-verify": True}}]}, kubeconfig)
kubeconfig.flush()
control, paused = created(f"control-{os.getpid()}", False), created(f"paused-{os.getpid()}", True)
if control == 10 and paused > 10:
    print("control: with no pause, ten replica sets of one got ten pods")
    print(f"reproduced: ten replica sets of one that were created 3 s or more after the old leader's pause got {paused} pods")
else:
    print(f"not reproduced: ten replica sets of one got {control} pods in the control, and {paused} after the pause")
