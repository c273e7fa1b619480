import os
import sys
import threading
import uuid

from kubernetes import config
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.configmaplock import ConfigMapLock

stopped = threading.Event()


def work():
    while not stopped.is_set():
        os.write(1, b"tick\n")
        stopped.wait(0.2)


namespace, name = sys.argv[1:]
config.load_kube_config()
settings = electionconfig.Config(
    ConfigMapLock(name, namespace, str(uuid.uuid4())),
    lease_duration=4,
    renew_deadline=2,
    retry_period=1,
    onstarted_leading=work,
    onstopped_leading=stopped.set,
)
leaderelection.LeaderElection(settings).run()
sys.exit("no longer the leader")
