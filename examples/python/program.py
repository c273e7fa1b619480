"""Runs a lock as a program under test (docs/subject-protocol.md).

A lock is a class with the methods of natslock.Lock; natslock.py shows how it is used.
"""

import json
import sys
import threading
import time


class Held(Exception):
    """Another client holds the lock."""


class Cancelled(Exception):
    """The caller gave up. The lock was not acquired."""


class Lost(Exception):
    """The lease was over before it was released."""


class Program:
    def __init__(self, name, lock, promises, can=()):
        self.name, self.lock, self.promises, self.can = name, lock, promises, list(can)
        self.client, self.leases, self.cancelled = None, {}, {}
        self.writing = threading.Lock()

    def run(self):
        """Answers requests until standard input ends."""
        for line in sys.stdin:
            request = json.loads(line)
            if request["type"] == "cancel":
                if request["id"] in self.cancelled:
                    self.cancelled[request["id"]].set()
            elif request["type"] in ("acquire", "release"):  # these may block, so they get a thread
                if request["type"] == "acquire":
                    self.cancelled[request["id"]] = threading.Event()
                threading.Thread(target=self.answer, args=(request,), daemon=True).start()
            else:
                self.answer(request)

    def answer(self, request):
        try:
            answer = getattr(self, request["type"])(request)
        except Held as e:
            answer = {"type": "held", "holder": str(e)}
        except Cancelled as e:
            answer = {"type": "error", "message": str(e), "definite": True}
        except Lost:
            answer = {"type": "lost"}
        except Exception as e:  # the outcome is in doubt
            answer = {"type": "error", "message": repr(e)}
        text = json.dumps({"type": "ok", "id": request["id"], **answer}) + "\n"
        with self.writing:
            sys.stdout.write(text)
            sys.stdout.flush()

    def describe(self, request):
        return {"protocol": 1, "name": self.name, "promises": self.promises(request["settings"]), "can": self.can}

    def init(self, request):
        self.client = self.lock(request["server"], request["owner"], request["settings"])
        return {"protocol": 1}

    def acquire(self, request):
        try:
            lease = self.client.acquire(request["lock"], request.get("try", False), self.cancelled[request["id"]])
        finally:
            del self.cancelled[request["id"]]
        self.leases[request["id"]] = lease
        return {"token": lease.token, **self.state(lease)}

    def check(self, request):
        return self.state(self.leases[request["lease"]])

    def state(self, lease):
        at = time.monotonic_ns()
        return {"at_ns": at, "valid_ns": lease.until - at}

    def release(self, request):
        self.client.release(self.leases[request["lease"]])
        return {}
