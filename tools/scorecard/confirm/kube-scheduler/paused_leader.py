"""A scheduler that was paused past its lease binds pods for another RenewDeadline, although it has seen its successor."""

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
POD = {"tolerations": [{"operator": "Exists"}], "containers": [{"name": "main", "image": "none"}]}


def call(path, body=None):
    headers = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
    request = urllib.request.Request(f"https://{SERVER}{path}", body and json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, context=TLS) as response:
        return [json.loads(line) for line in response]


def start(lease):
    process = subprocess.Popen(["kube-scheduler", "--kubeconfig", kubeconfig.name, "--secure-port=0", "-v=2",
                                "--leader-elect-resource-name", lease], stderr=(log := tempfile.NamedTemporaryFile("a")))
    atexit.register(process.kill)
    process.count = lambda text: pathlib.Path(log.name).read_text().lower().count(text)
    return process


def await_lease(process):
    while not process.count("successfully acquired lease"):
        assert process.poll() is None
        time.sleep(0.1)


def bound(lease, pause):
    """Pauses the leader until the standby leads, if asked to. Returns how many pods each binds from 3 s to 8 s afterwards."""
    await_lease(first := start(lease))
    second = start(lease)
    if pause:
        first.send_signal(signal.SIGSTOP)
        await_lease(second)
        first.send_signal(signal.SIGCONT)
    time.sleep(3)  # in which it reads the Lease twice
    for _ in range(25):
        call("/api/v1/namespaces/default/pods", {"metadata": {"generateName": "pod-"}, "spec": POD})
        time.sleep(0.2)
    first.kill()
    second.kill()
    return first.count("successfully bound pod"), second.count("successfully bound pod")


kubeconfig = tempfile.NamedTemporaryFile("w")
json.dump({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}], "users": [{"name": "u", "user": {"token": TOKEN}}],
           "clusters": [{"name": "c", "cluster": {"server": "https://" + SERVER, "insecure-skip-tls-verify": True}}]}, kubeconfig)
kubeconfig.flush()
call("/api/v1/nodes", {"metadata": {"generateName": "node-"}, "status": {"allocatable": {"pods": "1000"}}})
control, paused = bound(f"control-{os.getpid()}", False), bound(f"paused-{os.getpid()}", True)
if control[0] and not control[1] and all(paused):
    print("control: with no pause, only the leader bound pods")
    print(f"reproduced: of 25 pods that were created 3 s or more after its pause, the old leader bound {paused[0]}, and its successor {paused[1]}")
else:
    print(f"not reproduced: the schedulers bound {control} pods in the control, and {paused} after the pause")
