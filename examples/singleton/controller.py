"""A controller with the leader election of Kubernetes' Python client. It exits as soon as it is told to stop."""

import os
import time

from kubernetes import client, config
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

config.load_kube_config()
namespace = os.environ["POD_NAMESPACE"]
api = client.CoreV1Api()


def reconcile():
    while True:
        try:
            api.create_namespaced_config_map(namespace, {"metadata": {"generateName": "work-"}}, _request_timeout=1)
        except Exception as error:
            print("write failed:", type(error).__name__)
        time.sleep(0.2)


def stop():
    print("stopped leading")
    os._exit(1)


leaderelection.LeaderElection(electionconfig.Config(
    LeaseLock("controller", namespace, os.environ["POD_NAME"]), lease_duration=5, renew_deadline=2, retry_period=1,
    onstarted_leading=reconcile, onstopped_leading=stop,
)).run()
