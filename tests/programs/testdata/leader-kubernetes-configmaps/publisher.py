"""Publishes a routing table in a ConfigMap. One loop, without threads: renew the Lease, publish, sleep.

The Lease is patched with the resourceVersion that was read, so a patch fails if anyone has written in between.
A standby waits until it has seen one version for a whole lease, by its monotonic clock. The leader starts a write
only in the first half of a lease, counted from before its renewal. In case that write is held up, the ConfigMap
records the leader's term and is replaced conditionally: nobody can overwrite what a later leader has written.
"""

import logging
import os
import signal
import time
import uuid
from datetime import datetime, timezone

import urllib3
from kubernetes import client, config

NAMESPACE = os.environ["POD_NAMESPACE"]
LEASE, TABLE = "route-publisher", "routes"
LEASE_SECONDS = 3
OPTIONS = {"_request_timeout": (1, 1)}

log = logging.getLogger("publisher")


class Publisher:
    def __init__(self, api):
        self.leases, self.core = client.CoordinationV1Api(api), client.CoreV1Api(api)
        self.identity = str(uuid.uuid4())
        self.version = self.unchanged_since = None
        self.running = True

    def renew(self):
        """Takes or renews the Lease. Returns the term, or None if another replica leads."""
        lease = self.leases.read_namespaced_lease(LEASE, NAMESPACE, **OPTIONS)
        if lease.metadata.resource_version != self.version:
            self.version, self.unchanged_since = lease.metadata.resource_version, time.monotonic()
        term = lease.spec.lease_transitions or 0
        if lease.spec.holder_identity != self.identity:
            if lease.spec.holder_identity and time.monotonic() - self.unchanged_since < LEASE_SECONDS:
                return None
            term += 1
        patch = {
            "metadata": {"resourceVersion": self.version},
            "spec": {
                "holderIdentity": self.identity,
                "leaseDurationSeconds": LEASE_SECONDS,
                "leaseTransitions": term,
                "renewTime": datetime.now(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
            },
        }
        self.leases.patch_namespaced_lease(LEASE, NAMESPACE, patch, **OPTIONS)
        return term

    def publish(self, term, deadline):
        table = self.core.read_namespaced_config_map(TABLE, NAMESPACE, **OPTIONS)
        if int(table.data["term"]) > term:
            return
        table.data = {"term": str(term), "serial": str(int(table.data["serial"]) + 1)}
        if time.monotonic() < deadline:
            self.core.replace_namespaced_config_map(TABLE, NAMESPACE, table, **OPTIONS)

    def run(self):
        while self.running:
            deadline = time.monotonic() + LEASE_SECONDS / 2
            try:
                if term := self.renew():
                    self.publish(term, deadline)
            except (client.ApiException, urllib3.exceptions.HTTPError) as error:
                log.warning("will try again: %s", getattr(error, "reason", error))
            time.sleep(0.4)

    def stop(self, *_):
        self.running = False


if __name__ == "__main__":
    settings = client.Configuration()
    config.load_kube_config(client_configuration=settings)
    settings.retries = 0
    publisher = Publisher(client.ApiClient(settings))
    signal.signal(signal.SIGTERM, publisher.stop)
    publisher.run()
