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

    def record(self):
        return json.loads(CLIENT.hget(f"lockproof:{self.name}", "value"))

    def owners(self, field):
        return [entry["owner"] for entry in self.record().get(field, [])]

    def queued(self, *owners):
        until(lambda: self.owners("queue") == list(owners))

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
        self.assertEqual((self.owners("holders"), self.token(second)), (["python"], 2))
        self.finish(second)
        self.assertEqual((self.owners("holders"), self.token(third)), (["go"], 3))
        self.finish(third)
        self.assertEqual(self.record(), {"v": 1, "token": 3})

    def take_over(self, holder, start):
        self.assertEqual(self.token(holder), 1)
        waiter = start()
        until(lambda: self.owners("queue"))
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
        before = self.record()["holders"]
        writer = self.python()
        self.queued("python")
        after = self.record()["holders"]
        self.assertEqual(after, [e | {"credit": e["credit"] - 2} for e in before])
        late = [self.go("late", "--shared") for _ in range(2)]
        self.queued("python", "late", "late")
        self.finish(readers[0])
        self.assertEqual(self.owners("holders"), ["reader"])
        self.finish(readers[1])
        self.assertEqual(self.token(writer), 2)
        self.finish(writer)  # admits both readers
        self.assertEqual((self.record()["mode"], self.owners("holders")), ("shared", ["late", "late"]))
        self.assertEqual([self.token(job) for job in late], [3, 3])
        for job in late:
            self.finish(job)

    def test_credit(self):
        """A waiter queues only if the holder can afford it, and takes a quarter of the rest when it gives up."""
        for before, after in (102, 74), (3, 1), (2, 2), (None, None):
            holder = {"id": "a", "owner": "go", "ttl_ms": LONG * 1000, "beat": 0, "credit": before}
            record = {"v": 1, "token": 1, "mode": "exclusive", "holders": [holder]}
            CLIENT.hset(f"lockproof:{self.name}", mapping={"revision": "A-1-A", "value": json.dumps(record)})
            # The waiter gives up when it would first sleep.
            lock, cancel = redislock.Lock(CLIENT, self.name, LONG), threading.Event()
            lock._watch = cancel.wait = lambda *_: cancel.set()
            self.assertIsNone(lock.acquire(cancel=cancel))
            self.assertEqual(self.record(), {**record, "holders": [holder | {"credit": after}]})

    def store(self, holder, *queue):
        """Writes a record with that holder, whose ttl is LONG."""
        holder = {"id": "a", "owner": "go", "ttl_ms": LONG * 1000, "beat": 0, **holder}
        record = {"v": 1, "token": 1, "mode": "exclusive", "holders": [holder], "queue": queue}
        CLIENT.hset(f"lockproof:{self.name}", mapping={"revision": f"A-1-{redislock.draw(26)}", "value": json.dumps(record)})

    def writes_while_waiting(self, seconds):
        """Waits for that long on a fake clock, with a ttl of 30 s, and returns the times of the writes."""
        lock, cancel, clock, writes = redislock.Lock(CLIENT, self.name, 30), threading.Event(), [0], []

        def sleep(*_):
            clock[0] += 1
            if clock[0] >= seconds:
                cancel.set()

        swap = lock._swap
        lock._watch = cancel.wait = sleep
        lock._swap = lambda *args: writes.append(clock[0]) or swap(*args)
        with mock.patch("redislock.now", lambda: clock[0]), mock.patch("time.sleep", sleep):
            self.assertIsNone(lock.acquire(cancel=cancel))
        return writes

    def test_waiter_leaves_gaps_for_renewal(self):
        """The holder is overdue after 200 s, and expires after 606 s."""
        for holder, want in (
            ({}, [*range(0, 201, 10), 220, 240, 250]),
            ({"credit": 3, "rtt_us": 1000}, [*range(0, 250, 20), 250]),
            ({"credit": 3, "rtt_us": 200_000}, [*range(0, 201, 20)]),
            ({"credit": 9, "rtt_us": 101_000_000}, []),
        ):
            with self.subTest(holder):
                self.store(holder)
                self.assertEqual(self.writes_while_waiting(250), want)

    def test_excused_waiter_is_kept(self):
        lock = redislock.Lock(CLIENT, self.name, drift=0)
        for at, excused, want in (0, 0, 5), (1, 0, 5), (2, 1, 7):
            self.store({}, {"id": "b", "ttl_ms": 5000, "beat": 0, "excused": excused})
            with mock.patch("redislock.now", return_value=at):
                self.assertEqual(lock._read().expiry["b"], want)

    def test_holder_states_its_credit(self):
        with mock.patch("redislock.now", return_value=0):
            lock = redislock.Lock(CLIENT, self.name, LONG)
            view, lock._round_trip = lock._read(), LONG / 30
            holder = redislock.Lease(lock, None)._heartbeat(view)["holders"][0]
        self.assertEqual((holder["credit"], holder["rtt_us"]), (13, 20_000_000))

    def test_same_notices(self):
        with CLIENT.pubsub() as changes:
            changes.psubscribe("*")
            changes.get_message(timeout=120)
            self.finish(self.go())
            self.finish(self.python())
            notices = [changes.get_message(timeout=120) for _ in range(4)]
        self.assertEqual(notices, notices[:1] * 4)

    def test_data_is_preserved(self):
        record = {"v": 1, "token": 7, "data": "cm93IDEyMDA=", "attributes": {"version": "7"}}
        self.finish(self.go())
        CLIENT.hset(f"lockproof:{self.name}", "value", json.dumps(record))
        self.finish(self.python())
        self.finish(self.go())
        self.assertEqual(self.record(), {**record, "token": 9})

    def test_unknown_field_is_refused(self):
        record = {"v": 1, "token": 7, "new": True}
        self.finish(self.go())
        CLIENT.hset(f"lockproof:{self.name}", "value", json.dumps(record))
        self.assertRaises(redislock.BadRecord, redislock.Lock(CLIENT, self.name).acquire)
        self.assertEqual(self.record(), record)


if __name__ == "__main__":
    unittest.main()
