"""A lease lock on a NATS key-value bucket, with nothing but the standard library.

    locksim run --backend nats --subject 'exec:python3 examples/python/natslock.py'

A record names its holder. Whoever wants the lock replaces the revision that it has seen, once the
record is free or has not changed for the holder's ttl. The revision of a grant is its fencing token.

With --broken it writes without looking at the revision, as many locks do.
"""

import base64
import collections
import json
import pathlib
import secrets
import socket
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "adapters" / "python"))
import lockproof

Lease = collections.namedtuple("Lease", "name token")

WRONG_REVISION, NO_MESSAGE = 10071, 10037


def request(address, subject, payload, headers, timeout):
    """Sends one message on a connection of its own and returns the reply (NATS client protocol)."""
    host, port = address.rsplit(":", 1)
    inbox = "_INBOX." + secrets.token_hex(8)
    with socket.create_connection((host, int(port)), timeout) as connection:
        connection.settimeout(timeout)
        stream = connection.makefile("rb")
        stream.readline()  # INFO
        head = "NATS/1.0\r\n" + "".join(f"{k}: {v}\r\n" for k, v in headers.items()) + "\r\n"
        connection.sendall(
            b'CONNECT {"verbose":false,"headers":true}\r\n'
            + f"SUB {inbox} 1\r\nHPUB {subject} {inbox} {len(head)} {len(head) + len(payload)}\r\n{head}".encode()
            + payload + b"\r\n"
        )
        while line := stream.readline():
            if line.startswith(b"MSG "):
                return json.loads(stream.read(int(line.split()[-1])))
        raise ConnectionError("the server closed the connection")


class Lock(lockproof.Adapter):
    name = "natslock.py"
    lease = "fixed"

    def __init__(self):
        self.seen = {}  # by lock: the last revision, and when it was first seen

    def request(self, subject, payload, headers={}):
        return request(self.env.address, subject, payload, headers, self.env.request_timeout)

    def subject(self, name):
        return f"$KV.{self.env.namespace}.{name}"

    def read(self, name):
        """Returns the record and its revision."""
        asked = json.dumps({"last_by_subj": self.subject(name)}).encode()
        reply = self.request(f"$JS.API.STREAM.MSG.GET.KV_{self.env.namespace}", asked)
        if "error" in reply:
            if reply["error"].get("err_code") == NO_MESSAGE:
                return {}, 0
            raise RuntimeError(reply["error"])
        return json.loads(base64.b64decode(reply["message"]["data"])), reply["message"]["seq"]

    def write(self, name, record, revision):
        """Replaces a revision, and returns the new one, or None if there was another."""
        headers = {} if "--broken" in sys.argv else {"Nats-Expected-Last-Subject-Sequence": revision}
        reply = self.request(self.subject(name), json.dumps(record).encode(), headers)
        if "error" in reply:
            if reply["error"].get("err_code") == WRONG_REVISION:
                return None
            raise RuntimeError(reply["error"])
        return reply["seq"]

    def try_acquire(self, call):
        return self.acquire(call, only_try=True)

    def acquire(self, call, only_try=False):
        grant = {"owner": self.env.owner, "id": secrets.token_hex(8), "ttl": self.env.ttl}
        unanswered = None  # when the first write was sent that has no reply, and so may still be applied
        while True:
            try:
                record, revision = self.read(call.name)
                if record.get("id") == grant["id"]:
                    call.valid_for(self.env.ttl, since=unanswered)
                    return Lease(call.name, revision)
                if self.is_free(call.name, record, revision):
                    sent = time.monotonic()
                    try:
                        token = self.write(call.name, grant, revision)
                    except OSError:
                        unanswered = unanswered or sent
                        raise
                    if token is not None:
                        call.valid_for(self.env.ttl, since=sent)
                        return Lease(call.name, token)
                elif only_try:
                    return None
            except OSError:
                if only_try:
                    raise
            if call.cancelled.wait(self.env.poll_every):
                raise TimeoutError("gave up")

    def is_free(self, name, record, revision):
        now = time.monotonic()
        if self.seen.get(name, (None, 0))[0] != revision:
            self.seen[name] = (revision, now)
        return "owner" not in record or now - self.seen[name][1] > record["ttl"] * (1 + self.env.max_clock_drift)

    def token(self, lease):
        return lease.token

    def release(self, lease):
        if self.write(lease.name, {}, lease.token) is None:
            raise lockproof.Lost()

    def promises(self):
        return {
            "shortest_lease": f"{self.env.ttl * (1 - self.env.max_clock_drift):.9f}s",
            "release": "held",
            "no_retake": True,
            "end_is_final": True,
            "tokens": True,
            "renewal_off": True,  # it never renews
        }


if __name__ == "__main__":
    Lock().run()
