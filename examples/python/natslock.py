"""A lease lock on a NATS key-value bucket, with nothing but the standard library.

    locksim run --backend nats --subject 'exec:python3 examples/python/natslock.py'

A record names its holder. Whoever wants the lock replaces the revision that it has seen, once the
record is free or has not changed for the holder's ttl. The revision of a grant is its fencing token.

With --broken it writes without looking at the revision, as many locks do.
"""

import base64
import collections
import json
import secrets
import socket
import sys
import time

from program import Cancelled, Held, Lost, Program

Lease = collections.namedtuple("Lease", "name token until")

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


class Lock:
    def __init__(self, server, owner, settings):
        self.server, self.owner, self.settings = server, owner, settings
        self.ttl = settings["ttl_ns"]
        self.drift = self.ttl * settings["max_clock_drift_ppm"] // 1_000_000
        self.seen = {}  # by lock: the last revision, and when it was first seen

    def request(self, subject, payload, headers={}):
        return request(self.server["address"], subject, payload, headers, self.settings["request_timeout_ns"] / 1e9)

    def subject(self, name):
        return f"$KV.{self.server['container']}.{name}"

    def read(self, name):
        """Returns the record and its revision."""
        asked = json.dumps({"last_by_subj": self.subject(name)}).encode()
        reply = self.request(f"$JS.API.STREAM.MSG.GET.KV_{self.server['container']}", asked)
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

    def acquire(self, name, only_try, cancelled):
        grant = {"owner": self.owner, "id": secrets.token_hex(8), "ttl_ns": self.ttl}
        unanswered = None  # when the first write was sent that has no reply, and so may still be applied
        while True:
            try:
                record, revision = self.read(name)
                if record.get("id") == grant["id"]:
                    return Lease(name, revision, unanswered + self.ttl - self.drift)
                if self.is_free(name, record, revision):
                    sent = time.monotonic_ns()
                    try:
                        token = self.write(name, grant, revision)
                    except OSError:
                        unanswered = unanswered or sent
                        raise
                    if token is not None:
                        return Lease(name, token, sent + self.ttl - self.drift)
                elif only_try and not unanswered:
                    raise Held(record["owner"])
            except OSError:
                if only_try:
                    raise
            if cancelled.wait(self.settings["poll_every_ns"] / 1e9):
                if unanswered:
                    raise TimeoutError("gave up, and a write may still be applied")
                raise Cancelled("gave up")

    def is_free(self, name, record, revision):
        now = time.monotonic_ns()
        if self.seen.get(name, (None, 0))[0] != revision:
            self.seen[name] = (revision, now)
        return "owner" not in record or now - self.seen[name][1] > record["ttl_ns"] + self.drift

    def release(self, lease):
        if self.write(lease.name, {}, lease.token) is None:
            raise Lost()


def promises(settings):
    margin = settings["ttl_ns"] * settings["max_clock_drift_ppm"] // 1_000_000
    return {
        "shortest_lease": f"{settings['ttl_ns'] - margin}ns",
        "release": "held",
        "no_retake": True,
        "end_is_final": True,
        "tokens": True,
        "renewal_off": True,  # it never renews
    }


if __name__ == "__main__":
    Program("natslock.py", Lock, promises).run()
