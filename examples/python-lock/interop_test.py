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
url, name, ttl, owner, *flags = sys.argv[1:]
with redislock.Lock(redis.from_url(url), name, int(ttl), owner, fair="--fair" in flags).acquire() as lease:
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
        # In base64 the name has both + and /. It also has a directory, and characters that are escaped and that are not.
        self.name = "???>>> $&+,:;=@~é/" + self._testMethodName
        self.escaped = "%3F%3F%3F%3E%3E%3E%20$&+%2C:%3B=@~%C3%A9%2F" + self._testMethodName
        self.queue = f"lockproof-queue/{self.escaped}/"
        self.readers = f"lockproof-readers/{self.escaped}/"

    def start(self, *command):
        job = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=HERE)
        self.addCleanup(job.__exit__, None, None, None)
        self.addCleanup(job.kill)
        return job

    def go(self, owner="go", *flags, ttl=LONG):
        return self.start("lockrun", "--backend", "redis", "--server", URL, "--lock", self.name, "--wait", "60s",
                          "--ttl", f"{ttl}s", "--owner", owner, *flags, "--", "sh", "-c", GO_JOB)

    def python(self, owner="python", *flags, ttl=LONG):
        return self.start(sys.executable, "-c", PYTHON_JOB, URL, self.name, str(ttl), owner, *flags)

    def token(self, job):
        """Waits until the job holds the lock."""
        return int(job.stdout.readline())

    def finish(self, job):
        job.stdin.close()
        self.assertEqual(job.wait(), 0)

    def records(self, directory):
        """Returns the records in a directory by their names, in order."""
        fields = sorted(CLIENT.hgetall("lockproof:" + directory).items())
        return {field.decode().removeprefix("value:"): json.loads(value) for field, value in fields if field.startswith(b"value:")}

    def record(self):
        """Returns the lock's record, without its beat."""
        directory, _, name = self.name.rpartition("/")
        record = self.records(directory + "/").get(name, {})
        record.pop("beat", None)
        return record

    def store(self, key, **record):
        directory, _, name = key.rpartition("/")
        revision = f"{redislock.draw(13)}-1-{redislock.draw(26)}"
        fields = {f"revision:{name}": revision, f"value:{name}": json.dumps({"v": 3, **record})}
        CLIENT.hset(f"lockproof:{directory}/", mapping=fields)

    def store_dead(self, key, **record):
        self.store(key, token=1, holder={"id": "dead", "ttl_ms": 30_000}, **record)

    def holder(self):
        return self.record().get("holder", {}).get("owner")

    def queued(self, *owners):
        until(lambda: [ticket["holder"]["owner"] for ticket in self.records(self.queue).values()] == list(owners))

    def assert_idle(self):
        self.assertEqual((self.records(self.queue), self.records(self.readers)), ({}, {}))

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

    def test_name_without_directory(self):
        self.name = self._testMethodName
        for token, start in enumerate([self.python, self.go, self.python], 1):
            job = start()
            self.assertEqual(self.token(job), token)
            self.finish(job)

    def test_order(self):
        jobs = [self.go()]
        self.assertEqual(self.token(jobs[0]), 1)
        owners = ["python-1", "go-2", "python-3", "go-4"]
        for i, start in enumerate([self.python, self.go] * 2):
            jobs.append(start(owners[i], "--fair"))
            self.queued(*owners[: i + 1])
        for i, owner in enumerate(owners):
            self.finish(jobs[i])
            self.assertEqual((self.token(jobs[i + 1]), self.holder()), (i + 2, owner))
        self.finish(jobs[-1])
        self.assertEqual(self.record(), {"v": 3, "token": 5})
        self.assert_idle()

    def take_over(self, holder, start):
        self.assertEqual(self.token(holder), 1)
        dead = self.record()["holder"]["id"]
        waiter = start("waiter", "--fair")
        self.queued("waiter")
        holder.kill()
        self.assertEqual((self.token(waiter), self.record()["evicted"]), (2, dead))
        self.finish(waiter)

    def test_python_takes_over(self):
        self.take_over(self.go(ttl=SHORT), self.python)

    def test_go_takes_over(self):
        self.take_over(self.python(ttl=SHORT), self.go)

    def test_readers(self):
        readers = [self.go("reader", "--shared") for _ in range(2)]
        self.assertEqual([self.token(job) for job in readers], [1, 1])
        self.assertIsNone(self.tries(0))
        self.assertIsNone(self.holder())
        writer = self.python()
        until(self.holder)
        late = self.go("late", "--shared", "--fair")
        self.queued("late")
        for job in readers:
            time.sleep(0.2)  # gives a writer that does not wait time to show
            self.assertIn("readers", self.record())
            self.finish(job)
        token = self.token(writer)
        self.assertGreater(token, 1)
        self.assertEqual(self.record().keys(), {"v", "token", "holder"})
        self.finish(writer)
        self.assertEqual(self.token(late), token + 1)
        self.finish(late)
        self.assert_idle()

    def test_python_evicts_a_dead_reader(self):
        reader = self.go("reader", "--shared", ttl=SHORT)
        self.assertEqual(self.token(reader), 1)
        reader.kill()
        self.assertEqual(self.token(self.python()), 2)
        self.assert_idle()

    def test_stale_read_does_not_evict(self):
        self.store(self.name, token=1, readers=["dead"], read_token=1)
        self.store_dead(self.readers + "dead")
        read = redislock.Store.read

        def stale(store, key, stop):
            return read(store, key, stop) if key == self.name else redislock.absent(key)

        with mock.patch("redislock.Store.read", stale):
            self.assertEqual(self.tries(0, 29, 30), 30)
        self.assertEqual(self.record(), {"v": 3, "token": 4})  # each try has taken the record
        self.assert_idle()

    def writes(self, call):
        """Returns the keys that call writes or deletes, in order."""
        with mock.patch("redislock.Store.write", autospec=True, side_effect=redislock.Store.write) as write:
            call()
        return [view.key for (_, view, _, _), _ in write.call_args_list]

    def test_try_that_sees_a_reader_writes_nothing(self):
        self.store(self.name, token=1, readers=["gone", "dead"], read_token=1)
        self.store_dead(self.readers + "dead")
        self.assertEqual(self.writes(lambda: self.assertIsNone(self.tries(0))), [])

    def test_try_evicts_as_the_holder_and_drops_the_evicted(self):
        self.store(self.name, token=1, readers=["gone", "dead", "evicted"], read_token=1)
        self.store_dead(self.readers + "dead")
        self.store(self.readers + "evicted", token=1)
        gone, evicted = self.readers + "gone", self.readers + "evicted"
        writes = self.writes(lambda: self.assertIsNone(self.tries(0)))
        self.assertEqual(writes, [self.name, gone, gone, evicted, self.name])  # a key without a holder is only deleted
        self.assertEqual(self.record(), {"v": 3, "token": 2, "readers": ["dead"], "read_token": 1})

    def test_lost_races_cause_longer_pauses(self):
        self.store(self.name, token=1)
        cancel = mock.Mock(is_set=lambda: cancel.wait.call_count > 12)
        with mock.patch("redislock.Store.read", lambda store, key, stop: redislock.absent(key)):
            with mock.patch("redislock.now", return_value=0), mock.patch("random.uniform", max):
                self.assertIsNone(redislock.Lock(CLIENT, self.name, ttl=10).acquire(wait=False, cancel=cancel))
        pauses = [call.args[0] for call in cancel.wait.call_args_list]
        self.assertEqual(pauses, [0] + [2**n / 256 for n in range(9)] + [1] * 3)

    def tries(self, *times):
        """Tries the lock at those times of a fake clock, and returns the first at which it is granted."""
        lock = redislock.Lock(CLIENT, self.name, LONG, "python", drift=0, fair=True)
        for at in times:
            with mock.patch("redislock.now", return_value=at):
                if lease := lock.acquire(wait=False):
                    lease.release()
                    return at
        return None

    def test_dead_waiters_cost_a_ttl(self):
        self.store_dead(f"{self.queue}{1:020}-a-exclusive")
        self.store_dead(f"{self.queue}{2:020}-b-shared")
        self.assertEqual(self.tries(0, 29, 30), 30)
        self.assert_idle()

    def test_one_waiter_deletes_the_expired_tickets(self):
        first, second = f"{1:020}-a-exclusive", f"{2:020}-b-exclusive"
        self.store_dead(self.queue + first)
        self.store_dead(self.queue + second)
        scan = redislock.Store.scan

        def outrun(store, directory, stop):
            views = scan(store, directory, stop)
            if redislock.is_open(views[0]):
                CLIENT.hdel("lockproof:" + directory, "revision:" + first, "value:" + first)
            return views

        with mock.patch("redislock.Store.scan", outrun):
            self.assertIsNone(self.tries(0, 30))
        self.assertEqual(list(self.records(self.queue)), [second])

    def give_up(self, waits):
        """Cancels an acquire once waits has returned."""
        cancel = threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(redislock.Lock(CLIENT, self.name, SHORT, "python", fair=True).acquire, cancel=cancel)
            try:
                waits()
            finally:
                cancel.set()
        self.assertIsNone(result.result())

    def test_waiter_that_gives_up_leaves_nothing(self):
        self.assertEqual(self.token(self.go()), 1)
        self.give_up(lambda: self.queued("python"))
        self.assert_idle()

    def test_writer_that_gives_up_leaves_the_readers(self):
        self.assertEqual(self.token(self.go("reader", "--shared")), 1)
        self.give_up(lambda: until(self.holder))
        self.assertEqual((self.holder(), self.record()["readers"]), (None, list(self.records(self.readers))))

    def test_write_in_doubt_cannot_land_later(self):
        cancel = threading.Event()
        delayed = []
        send = CLIENT.eval

        def delay_the_first(*arguments):
            if delayed:
                return send(*arguments)
            delayed.append(arguments)
            cancel.set()
            raise redis.TimeoutError

        with mock.patch.object(CLIENT, "eval", delay_the_first):
            self.assertIsNone(redislock.Lock(CLIENT, self.name).acquire(cancel=cancel))
        send(*delayed[0])
        self.assertEqual(self.record(), {"v": 3, "token": 0})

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
        self.store(self.name, **record)
        self.finish(self.python())
        self.finish(self.go())
        self.assertEqual(self.record(), {"v": 3, **record, "token": 9})

    def test_bad_name_is_refused(self):
        redislock.Lock(CLIENT, "語" * 104 + "12345678")
        for name in "", "語" * 105, "lockproof-queue/a":
            self.assertRaises(ValueError, redislock.Lock, CLIENT, name)

    def test_bad_record_is_refused(self):
        for record in {"v": 2}, {"v": 4}, {"token": 2**63}, {"token": 1, "holder": {"id": "a", "ttl_ms": 0}}:
            self.store(self.name, **record)
            self.assertRaises(redislock.BadRecord, redislock.Lock(CLIENT, self.name).acquire)
            self.assertEqual(self.record(), {"v": 3, **record})


if __name__ == "__main__":
    unittest.main()
