"""Checks that redislock and lockrun share locks. It needs lockrun and redis-server on the PATH.

    python3 interop_test.py -v

A client that is not meant to die has a long ttl, so that a slow host changes no result.
"""

import concurrent.futures
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from unittest import mock

import redis

import redislock

HERE = os.path.dirname(os.path.abspath(__file__))
LONG, SHORT = 600, 5  # the ttl of clients that live, and of those that are killed
QUEUE, INBOX = "lockproof-queue/", "lockproof-inbox/"

# Both jobs print their token, and hold the lock until their standard input ends.
GO_JOB = "echo $LOCKPROOF_TOKEN; cat"
PYTHON_JOB = """
import signal, sys, redis, redislock
signal.alarm(300)  # a lock that is never granted fails the test instead of blocking it
url, name, ttl, owner = sys.argv[1:]
with redislock.Lock(redis.from_url(url), name, int(ttl), owner).acquire() as lease:
    print(lease.token, flush=True)
    sys.stdin.read()
"""


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the condition never held")
        time.sleep(0.02)


def setUpModule():
    global URL, CLIENT
    with socket.create_server(("127.0.0.1", 0)) as s:
        port = s.getsockname()[1]
    directory = tempfile.TemporaryDirectory()
    unittest.addModuleCleanup(directory.cleanup)
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", directory.name,
               "--appendonly", "yes", "--appendfsync", "always"]
    server = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    unittest.addModuleCleanup(server.wait)
    unittest.addModuleCleanup(server.kill)

    def listens():
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0

    until(listens)
    URL = f"redis://127.0.0.1:{port}/3"
    CLIENT = redis.from_url(URL)
    unittest.addModuleCleanup(CLIENT.close)


class Interoperation(unittest.TestCase):
    def setUp(self):
        self.name = "???>>>" + self._testMethodName  # in base64, it has both + and /

    def start(self, *command):
        job = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=HERE)
        self.addCleanup(job.__exit__, None, None, None)
        self.addCleanup(job.kill)
        return job

    def go(self, owner="go", *flags, ttl=LONG):
        return self.start("lockrun", "--backend", "redis", "--server", URL, "--lock", self.name, "--wait", "60s",
                          "--ttl", f"{ttl}s", "--owner", owner, *flags, "--", "sh", "-c", GO_JOB)

    def python(self, owner="python", ttl=LONG):
        return self.start(sys.executable, "-c", PYTHON_JOB, URL, self.name, str(ttl), owner)

    def token(self, job):
        """Waits until the job holds the lock."""
        return int(job.stdout.readline())

    def finish(self, job):
        job.stdin.close()
        self.assertEqual(job.wait(), 0)

    def record(self, prefix=""):
        return json.loads(CLIENT.hget(f"lockproof:{prefix}{self.name}", "value") or "{}")

    def holders(self):
        return [entry["owner"] for entry in self.record().get("holders", [])]

    def waiters(self):
        served = self.record().get("served", 0)
        return [ticket["owner"] for ticket in self.record(QUEUE).get("tickets", []) if ticket["number"] > served]

    def queued(self, *owners):
        until(lambda: self.waiters() == list(owners))

    def assert_idle(self):
        self.assertEqual((self.record(QUEUE), self.record(INBOX)), ({}, {}))

    def test_contention(self):
        log = []

        def work(start):
            for _ in range(5):
                job = start()
                token = self.token(job)
                log.append(("enter", token))
                time.sleep(0.2)  # gives an overlap time to show
                log.append(("leave", token))
                self.finish(job)

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(work, [self.go, self.python] * 3))
        self.assertEqual(log, [(event, token) for token in range(1, 31) for event in ("enter", "leave")])

    def test_hand_off(self):
        first = self.go()
        self.assertEqual(self.token(first), 1)
        second = self.python()
        self.queued("python")
        third = self.go()
        self.queued("python", "go")
        self.finish(first)
        self.assertEqual((self.token(second), self.holders()), (2, ["python"]))
        self.finish(second)
        self.assertEqual((self.token(third), self.holders()), (3, ["go"]))
        self.finish(third)
        self.assertEqual(self.record(), {"v": 2, "token": 3, "served": 2})
        self.assert_idle()

    def take_over(self, holder, start):
        self.assertEqual(self.token(holder), 1)
        waiter = start()
        until(self.waiters)
        holder.kill()
        self.assertEqual(self.token(waiter), 2)
        self.finish(waiter)

    def test_python_takes_over(self):
        self.take_over(self.go(ttl=SHORT), self.python)

    def test_go_takes_over(self):
        self.take_over(self.python(ttl=SHORT), self.go)

    def test_readers(self):
        readers = [self.go("reader", "--shared") for _ in range(2)]
        self.assertEqual([self.token(job) for job in readers], [1, 1])
        writer = self.python()
        self.queued("python")
        late = [self.go("late", "--shared") for _ in range(2)]
        self.queued("python", "late", "late")
        self.finish(readers[0])
        self.assertEqual(self.holders(), ["reader"])
        self.finish(readers[1])
        self.assertEqual(self.token(writer), 2)
        self.finish(writer)
        self.assertEqual([self.token(job) for job in late], [3, 3])
        self.assertEqual((self.record()["mode"], self.holders()), ("shared", ["late", "late"]))
        for job in late:
            self.finish(job)

    def store(self, prefix="", **record):
        revision = f"{redislock.draw(13)}-1-{redislock.draw(26)}"
        CLIENT.hset(f"lockproof:{prefix}{self.name}", mapping={"revision": revision, "value": json.dumps({"v": 2, **record})})

    def ticket(self, owner, number, notice_ms=1000):
        return {"id": owner, "owner": owner, "ttl_ms": 30_000, "beat": 1, "number": number, "mode": "exclusive",
                "notice_ms": notice_ms, "take_ms": 0}

    def tries(self, *times):
        """Tries the lock at those times of a fake clock, and returns the first at which it is granted."""
        lock = redislock.Lock(CLIENT, self.name, LONG, "python", drift=0)
        for at in times:
            with mock.patch("redislock.now", return_value=at):
                if lease := lock.acquire(wait=False):
                    lease.release()
                    return at
        return None

    def test_dead_waiters_cost_their_turns(self):
        self.store(QUEUE, tickets=[self.ticket("a", 1), self.ticket("b", 2)])
        self.assertEqual(self.tries(0, 1, 1.9, 2), 2)
        self.assertEqual(self.record(), {"v": 2, "token": 1, "served": 2})
        self.assert_idle()

    def test_turn_ends_when_ticket_expires(self):
        self.store(QUEUE, tickets=[self.ticket("a", 1, notice_ms=3_600_000)])
        self.assertEqual(self.tries(0, 29, 30), 30)

    def test_successor_goes_first(self):
        for successor, want in ("other", 5), ("python", 0):
            self.store(token=1, successor=successor, successor_ms=5000)
            self.assertEqual(self.tries(0, 4, 5), want)
            self.assertNotIn("successor", self.record())

    def test_inbox_is_copied(self):
        self.assertEqual(self.token(self.go()), 1)
        self.store(INBOX, tickets=[self.ticket("distant", 0)])
        self.python()
        self.queued("distant", "python")
        until(lambda: not self.record(INBOX))

    def test_waiter_that_gives_up_leaves_nothing(self):
        self.assertEqual(self.token(self.go()), 1)
        cancel = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(redislock.Lock(CLIENT, self.name, SHORT, "python").acquire, cancel=cancel)
            try:
                self.queued("python")
            finally:
                cancel.set()
        self.assertIsNone(result.result())
        self.assert_idle()

    def test_forbidden_queue(self):
        user, key = self._testMethodName, "lockproof:" + self.name
        CLIENT.acl_setuser(user, enabled=True, passwords="+secret", commands=["+@all"], keys=[key], channels=["*"])
        holder = self.go()
        self.assertEqual(self.token(holder), 1)
        with redis.from_url(URL, username=user, password="secret") as client, concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(redislock.Lock(client, self.name, LONG).acquire)
            try:
                until(CLIENT.acl_log)
            finally:
                self.finish(holder)
            with result.result() as lease:
                self.assertEqual(lease.token, 2)

    def test_same_notices(self):
        with CLIENT.pubsub() as changes:
            changes.psubscribe("*")
            changes.get_message(timeout=120)
            self.finish(self.go())
            self.finish(self.python())
            notices = [changes.get_message(timeout=120) for _ in range(4)]
        self.assertEqual(notices, notices[:1] * 4)

    def test_data_and_unknown_fields_are_preserved(self):
        record = {"token": 7, "data": "cm93IDEyMDA=", "attributes": {"version": "7"}, "new": {"a": [1]}}
        self.store(**record)
        self.finish(self.python())
        self.finish(self.go())
        self.assertEqual(self.record(), {"v": 2, **record, "token": 9})

    def test_other_version_is_refused(self):
        for version in 1, 3:
            self.store(v=version, token=7)
            self.assertRaises(redislock.BadRecord, redislock.Lock(CLIENT, self.name).acquire)
            self.assertEqual(self.record(), {"v": version, "token": 7})


if __name__ == "__main__":
    unittest.main()
