"""A leader that was paused past its lease leads for another renew_deadline, although it has seen its successor."""

import atexit
import os
import select
import signal
import subprocess
import sys
import time

import urllib3
from kubernetes import client
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock


def candidate(lease):
    """Prints a line when it starts to lead, and returns when it stops."""
    urllib3.disable_warnings()
    server, token = os.environ.get("SERVER", "127.0.0.1:6443"), os.environ["SERVER_TOKEN"]
    configuration = client.Configuration(host="https://" + server, api_key={"BearerToken": "Bearer " + token})
    configuration.verify_ssl = False
    client.Configuration.set_default(configuration)
    leaderelection.LeaderElection(electionconfig.Config(
        LeaseLock(lease, "default", os.getpid()), lease_duration=10, renew_deadline=8, retry_period=1,
        onstarted_leading=lambda: print("leading", flush=True), onstopped_leading=lambda: os._exit(0),
    )).run()


def start(lease):
    process = subprocess.Popen([sys.executable, __file__, lease], stdout=subprocess.PIPE)
    atexit.register(process.kill)
    return process


def overlap(lease, pause):
    """Pauses the leader until the standby leads, if asked to. Returns for how long both then lead, or None if the standby does not."""
    first = start(lease)
    assert first.stdout.readline()
    second = start(lease)
    if pause:
        time.sleep(0.5)  # between two renewals
        first.send_signal(signal.SIGSTOP)
    if not select.select([second.stdout], [], [], 60 if pause else 15)[0]:
        return None
    assert second.stdout.readline()
    first.send_signal(signal.SIGCONT)
    resumed = time.monotonic()
    first.wait(30)
    return time.monotonic() - resumed


if len(sys.argv) > 1:
    sys.exit(candidate(sys.argv[1]))
control, paused = overlap(f"control-{os.getpid()}", False), overlap(f"paused-{os.getpid()}", True)
if control is None and paused and paused > 5:
    print("control: with no pause, only the first candidate led")
    print(f"reproduced: after its pause the old leader, which reads the Lease every second, led beside its successor for {paused:.0f} s")
else:
    print(f"not reproduced: both led for {control} s in the control, and for {paused} s after the pause")
