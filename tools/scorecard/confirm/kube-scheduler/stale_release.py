"""A scheduler that gets SIGTERM while it is paused past its lease clears the Lease of its successor."""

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
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"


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


def cleared(lease, terminate_first):
    """Pauses the leader until the standby leads, then resumes and terminates it. Reports whether the Lease lost its holder."""
    await_lease(first := start(lease))
    second = start(lease)
    first.send_signal(signal.SIGSTOP)
    await_lease(second)
    version = call(f"{LEASES}/{lease}")[0]["metadata"]["resourceVersion"]
    if not terminate_first:
        first.send_signal(signal.SIGCONT)
        time.sleep(3)  # in which it reads the Lease
    first.terminate()
    first.send_signal(signal.SIGCONT)
    first.wait()
    events = call(f"{LEASES}?watch=1&timeoutSeconds=1&fieldSelector=metadata.name={lease}&resourceVersion={version}")
    assert second.poll() is None
    second.kill()
    return any(not event["object"]["spec"].get("holderIdentity") for event in events)


kubeconfig = tempfile.NamedTemporaryFile("w")
json.dump({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}], "users": [{"name": "u", "user": {"token": TOKEN}}],
           "clusters": [{"name": "c", "cluster": {"server": "https://" + SERVER, "insecure-skip-tls-verify": True}}]}, kubeconfig)
kubeconfig.flush()
control = cleared(f"control-{os.getpid()}", False)
# The signal must be handled before the next renewal has read the Lease, which is a race.
provoked = any(cleared(f"terminated-{os.getpid()}-{i}", True) for i in range(3))
if not control and provoked:
    print("control: an old leader that got SIGTERM 3 s after its pause left its successor's Lease alone")
    print("reproduced: an old leader that got SIGTERM during its pause removed the holder from the Lease of its successor, which was running")
else:
    print(f"not reproduced: the Lease was cleared in the control: {control}; after SIGTERM during the pause: {provoked}")
