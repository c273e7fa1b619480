"""A small leader election on Redis or Kubernetes, correct or with one bug at a time. It needs only Python.

    locksim probe --backend redis --ttl 2s --work '^work' -- python3 -IS leader.py redis [BUG]
    locksim probe --backend kubernetes --ttl 2s --work '^work' -- python3 -IS leader.py kubernetes [BUG]

One thread takes and renews the lock. The other works until shortly before the lease ends, which it counts from
before the request was sent.
"""

import http.client
import json
import os
import signal
import socket
import ssl
import sys
import threading
import time
from datetime import datetime, timezone

BUGS = {
    "exit-releases": "a replica that gets SIGTERM releases the lock, even if it is a standby",
    "no-deadline": "the leader works until the server says that the lock is lost",
    "check-then-set": "a replica sees that the lock is free, and then takes it without a condition",
    "blind-renewal": "the leader renews the lock without checking who has it",
    "lease-from-reply": "the leader counts its lease from the reply",
    "error-ends-election": "the first error ends the thread that takes and renews the lock",
}
STORE, BUG = (sys.argv[1:] + [""])[:2]
assert BUG in ("", *BUGS), f"BUG must be one of {', '.join(BUGS)}"

LEASE_SECONDS = 2
IDENTITY = os.urandom(4).hex()


class Redis:
    """The lock is a key that expires. Each request has a new connection, and every failure is an OSError."""

    def call(self, *words):
        with socket.create_connection((os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"])), 3) as connection:
            words = [str(word).encode() for word in words]
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
            line = connection.makefile("rb").readline()
        if line[:1] in (b"", b"-"):
            raise OSError(line)
        return line.strip() not in (b"$-1", b":0")

    def if_ours(self, command):
        return self.call("EVAL", f"return redis.call('get',KEYS[1])==ARGV[1] and redis.call({command})", 1, "leader", IDENTITY)

    def acquire(self):
        take = ["SET", "leader", IDENTITY, "PX", LEASE_SECONDS * 1000]
        if BUG == "check-then-set":
            return not self.call("GET", "leader") and self.call(*take)
        return self.call(*take, "NX")

    def renew(self):
        if BUG == "blind-renewal":
            return self.call("PEXPIRE", "leader", LEASE_SECONDS * 1000)
        return self.if_ours(f"'pexpire',KEYS[1],{LEASE_SECONDS * 1000}")

    def release(self):
        return self.call("DEL", "leader") if BUG == "exit-releases" else self.if_ours("'del',KEYS[1]")


class Kubernetes:
    """The lock is a Lease, which has expired once a standby has seen one version of it for a whole lease."""

    def __init__(self):
        with open(os.environ["KUBECONFIG"]) as file:
            config = json.load(file)
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        tls = ssl.create_default_context(cafile=cluster["certificate-authority"])
        if "client-key" in user:
            tls.load_cert_chain(user["client-certificate"], user["client-key"])
        self.connection = http.client.HTTPSConnection(cluster["server"].removeprefix("https://"), timeout=3, context=tls)
        self.headers = {"Content-Type": "application/json", "Authorization": "Bearer " + user.get("token", "")}
        self.leases = f"/apis/coordination.k8s.io/v1/namespaces/{os.environ['POD_NAMESPACE']}/leases"
        self.version, self.seen = None, 0.0

    def call(self, method, path, body=None):
        """Returns the Lease, or None if it is missing or has been changed."""
        try:
            self.connection.request(method, self.leases + path, body and json.dumps(body), self.headers)
            reply = self.connection.getresponse()
            text = reply.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise OSError(error)
        if reply.status in (404, 409):
            return None
        if reply.status >= 300:
            raise OSError(reply.status)
        return json.loads(text)

    def read(self):
        lease = self.call("GET", "/leader")
        if lease and lease["metadata"]["resourceVersion"] != self.version:
            self.version, self.seen = lease["metadata"]["resourceVersion"], time.monotonic()
        return lease

    def write(self, lease, holder):
        now = datetime.now(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec = {"holderIdentity": holder, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": now}
        if not lease:
            return self.call("POST", "", {"metadata": {"name": "leader"}, "spec": spec})
        return self.call("PUT", "/leader", {"metadata": lease["metadata"], "spec": spec})

    def acquire(self):
        lease = self.read()
        if lease and lease["spec"].get("holderIdentity") and time.monotonic() - self.seen < LEASE_SECONDS:
            return False
        return self.write(lease, IDENTITY) or BUG == "check-then-set" and self.write(self.read(), IDENTITY)

    def renew(self):
        lease = self.read()
        return lease and (BUG == "blind-renewal" or lease["spec"].get("holderIdentity") == IDENTITY) and self.write(lease, IDENTITY)

    def release(self):
        lease = self.read()
        return lease and (BUG == "exit-releases" or lease["spec"].get("holderIdentity") == IDENTITY) and self.write(lease, "")


lock = {"redis": Redis, "kubernetes": Kubernetes}[STORE]()
stopping = threading.Event()
valid_until = 0.0


def elect():
    global valid_until
    while not stopping.is_set():
        began = time.monotonic()
        try:
            leads = lock.renew() if valid_until else lock.acquire()
            if BUG == "lease-from-reply":
                began = time.monotonic()
            valid_until = began + 0.9 * LEASE_SECONDS if leads else 0.0
        except OSError as error:
            print("error:", error, file=sys.stderr)
            if BUG == "error-ends-election":
                return
        stopping.wait(LEASE_SECONDS / 4)


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
elector = threading.Thread(target=elect, daemon=True)
elector.start()
while not stopping.is_set():
    if time.monotonic() < valid_until or BUG == "no-deadline" and valid_until:
        print("work", flush=True)
    time.sleep(0.1)
elector.join()
try:
    lock.release()
except OSError as error:
    print("error:", error, file=sys.stderr)
