"""A hand-written Lease elector. Each replica also renews a Lease of its own, which tells operators that it is alive.

Every write of the leader's Lease carries the resourceVersion that was read, so only one of two rivals succeeds.
A standby takes over after it has itself seen one version for a whole lease. The leader works for less than that,
counted from before it sent its last successful write. Both use monotonic clocks; the times in the Lease are for people.
The Lease is released only after the work has stopped. Heartbeats have no bearing on who leads.
"""

import logging
import os
import signal
import sys
import threading
import time
import uuid
from datetime import datetime, timezone

from kubernetes import client, config

NAMESPACE = os.environ["POD_NAMESPACE"]
POD = sys.argv[1]
IDENTITY = f"{POD}_{uuid.uuid4()}"
LEASE_SECONDS = 3
WORK_SECONDS = 2.5
TIMEOUT = (2, 2)

stopping = threading.Event()


class Lease:
    def __init__(self, api, name):
        self.api, self.name = api, name
        self.version, self.seen_at = None, 0.0
        self.valid_until = 0.0

    def read(self):
        try:
            return self.api.read_namespaced_lease(self.name, NAMESPACE, _request_timeout=TIMEOUT)
        except client.ApiException as error:
            if error.status != 404:
                raise
        empty = client.V1Lease(metadata=client.V1ObjectMeta(name=self.name), spec=client.V1LeaseSpec())
        return self.api.create_namespaced_lease(NAMESPACE, empty, _request_timeout=TIMEOUT)

    def write(self, lease, holder):
        lease.spec = client.V1LeaseSpec(
            holder_identity=holder, lease_duration_seconds=LEASE_SECONDS, renew_time=datetime.now(timezone.utc)
        )
        self.api.replace_namespaced_lease(self.name, NAMESPACE, lease, _request_timeout=TIMEOUT)

    def acquire_or_renew(self):
        lease = self.read()
        if lease.metadata.resource_version != self.version:
            self.version, self.seen_at = lease.metadata.resource_version, time.monotonic()
        if lease.spec.holder_identity and lease.spec.holder_identity != IDENTITY:
            self.valid_until = 0.0
            if time.monotonic() - self.seen_at < lease.spec.lease_duration_seconds:
                return
        sent = time.monotonic()
        self.write(lease, IDENTITY)
        self.valid_until = sent + WORK_SECONDS

    def beat(self):
        self.write(self.read(), IDENTITY)

    def release(self):
        lease = self.read()
        if lease.spec.holder_identity == IDENTITY:
            self.write(lease, None)


def attempt(step):
    try:
        step()
    except Exception as error:
        logging.warning("%s failed: %s", step.__name__, getattr(error, "reason", error))


def repeat(step, seconds):
    def loop():
        while not stopping.is_set():
            attempt(step)
            stopping.wait(seconds)

    thread = threading.Thread(target=loop, daemon=True)
    thread.start()
    return thread


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    settings = client.Configuration()
    config.load_kube_config(client_configuration=settings)
    settings.retries = 0
    api = client.CoordinationV1Api(client.ApiClient(settings))

    leadership = Lease(api, "balancer")
    repeat(Lease(api, f"member-{POD}").beat, 1.0)
    elector = repeat(leadership.acquire_or_renew, 0.5)
    while not stopping.is_set():
        if time.monotonic() < leadership.valid_until:
            print("rebalance by", POD, flush=True)
        time.sleep(0.2)
    elector.join()
    attempt(leadership.release)


if __name__ == "__main__":
    main()
