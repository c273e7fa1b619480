"""A standby whose wall clock steps forward takes a Lease that is still valid.

Setting the host's clock would affect both candidates, so the standby shifts the result of time.time() instead.
"""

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

LEASE_SECONDS, STEP_SECONDS, STALL_SECONDS = 15, 60, 4


def step_clock(*_):
    wall = time.time
    time.time = lambda: wall() + STEP_SECONDS


def candidate(lease):
    """Prints a line when it is ready and one when it starts to lead. It returns when it stops leading."""
    signal.signal(signal.SIGUSR1, step_clock)
    urllib3.disable_warnings()
    server, token = os.environ.get("SERVER", "127.0.0.1:6443"), os.environ["SERVER_TOKEN"]
    configuration = client.Configuration(host="https://" + server, api_key={"BearerToken": "Bearer " + token})
    configuration.verify_ssl = False
    client.Configuration.set_default(configuration)
    election = leaderelection.LeaderElection(electionconfig.Config(
        LeaseLock(lease, "default", os.getpid()), lease_duration=LEASE_SECONDS, renew_deadline=10, retry_period=1,
        onstarted_leading=lambda: print("leading", flush=True), onstopped_leading=lambda: os._exit(0),
    ))
    print("ready", flush=True)
    election.run()


def start(lease):
    process = subprocess.Popen([sys.executable, __file__, lease], stdout=subprocess.PIPE, bufsize=0)
    atexit.register(process.kill)
    assert process.stdout.readline()
    return process


def overlap(lease, step):
    """Returns for how long both candidates lead after a short stall of the leader, or None if the standby does not."""
    leader = start(lease)
    assert leader.stdout.readline()
    standby = start(lease)
    time.sleep(2)
    # The step does harm only if the standby then reads the same record as before it.
    leader.send_signal(signal.SIGSTOP)
    time.sleep(STALL_SECONDS / 2)
    if step:
        standby.send_signal(signal.SIGUSR1)
    time.sleep(STALL_SECONDS / 2)
    leader.send_signal(signal.SIGCONT)
    if not select.select([standby.stdout], [], [], LEASE_SECONDS)[0]:
        return None
    assert standby.stdout.readline()
    began = time.monotonic()
    leader.wait(30)
    return time.monotonic() - began


if len(sys.argv) > 1:
    sys.exit(candidate(sys.argv[1]))
control, stepped = overlap(f"control-{os.getpid()}", False), overlap(f"stepped-{os.getpid()}", True)
if control is None and stepped and stepped > 5:
    print("control: after the same stall without the step, only the first candidate led")
    print(
        f"reproduced: the standby's clock stepped {STEP_SECONDS} s ahead while the leader stalled for {STALL_SECONDS} s "
        f"of its lease of {LEASE_SECONDS} s, and both then led for {stepped:.0f} s"
    )
else:
    print(f"not reproduced: both led for {control} s in the control, and for {stepped} s after the step")
