#!/usr/bin/env python3
"""Reproduces findings without locksim: confirm.py CASE...

A case runs without its fault, as a control, and then with it.
For a queue in Python, use a virtual environment that has its requirements.txt. Asynq needs Go.
REDIS_URL names a scratch server without TLS, whose database is ERASED. Clock cases in Python need libfaketime.
"""
import glob
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import urlsplit

HERE = Path(__file__).resolve().parent
TIMEOUT = 40  # seconds, many times each lease
FLUSH = 'redis-cli -u "$REDIS_URL" flushdb'
ASYNQ = f"go run -C {shlex.quote(str(HERE / 'asynq'))} ."
QUEUES = {  # the server's variable, and the commands for setup, load and work
    "asynq": ("REDIS_URL", FLUSH, f"{ASYNQ} load", f"{ASYNQ} work"),
    "celery": ("REDIS_URL", FLUSH, "python3 -m tasks",
               "celery -q -A tasks worker -n w$$ -c 1 --without-mingle --without-gossip --without-heartbeat"),
    "dramatiq": ("REDIS_URL", FLUSH, "python3 -m tasks", "dramatiq tasks --processes 1 --threads 1"),
    "rq": ("REDIS_URL", FLUSH, "python3 -m tasks",
           'rq worker -q --url "$REDIS_URL" --worker-ttl 16 --job-monitoring-interval 1 --maintenance-interval 5'),
}


def background(function, *args):
    threading.Thread(target=function, args=args, daemon=True).start()


def wait(condition, seconds=180):
    deadline = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.05)
    return condition()


def expect(condition, what):
    if not wait(condition):
        sys.exit(f"not reproduced: timed out waiting for {what}")


class Process(subprocess.Popen):
    def __init__(self, command, env):
        super().__init__(command, shell=True, env=env, stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.lines = []
        background(self.lines.extend, self.stdout)

    def ids(self, prefix=""):
        return re.findall(rf"^{prefix} ?(\w{{8}})$", "".join(self.lines), re.M)

    def kill(self):
        with suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)


class Run(ExitStack):
    """An empty queue, a load, and one worker, the victim, behind a proxy."""

    def start(self, queue, faulty):
        variable, setup, load, self.work = QUEUES[queue]
        self.faulty, self.trap, self.workers = faulty, None, []
        self.env = dict(os.environ, PATH=f"{Path(sys.executable).parent}:{os.environ['PATH']}", PYTHONPATH=str(HERE / queue),
                        PYTHONDONTWRITEBYTECODE="1", PYTHONUNBUFFERED="")
        subprocess.run(setup, shell=True, env=self.env, stdout=sys.stderr, check=True)
        url, listener = urlsplit(os.environ[variable]), socket.create_server(("127.0.0.1", 0))
        background(self.proxy, listener, (url.hostname, url.port or (6379 if url.scheme == "redis" else 5432)))
        netloc = re.sub("[^@]+$", f"127.0.0.1:{listener.getsockname()[1]}", url.netloc)
        self.load = Process(load, self.env)
        self.callback(self.load.kill)
        self.victim = self.worker(**{variable: url._replace(netloc=netloc).geturl()})

    def worker(self, **env):
        worker = Process(self.work, self.env | env)
        self.callback(worker.kill)
        self.workers.append(worker)
        expect(lambda: worker.ids("end"), "a worker's first task")
        return worker

    def ids(self, prefix):
        return [task for worker in self.workers for task in worker.ids(prefix)]

    def proxy(self, listener, address):
        while True:
            client, server = listener.accept()[0], socket.create_connection(address)
            background(self.forward, client, server)
            background(self.forward, server, client)

    def forward(self, source, target):
        with suppress(OSError):
            while data := source.recv(65536):
                if (trap := self.trap) and re.search(trap[0], data, re.S):
                    self.trap = None
                    if self.faulty:
                        trap[1](self)
                        break
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def drop(self, pattern, action=lambda run: None):
        """Swallows the victim's next request or reply that matches, acts, and closes that connection."""
        self.trap = pattern, action
        expect(lambda: not self.trap, pattern)


def loses(run, *fault):
    run.drop(*fault)
    run.worker()
    run.load.kill()
    wait(lambda: set(run.load.ids()) <= set(run.ids("end")), TIMEOUT + len(run.load.ids()))
    lost = set(run.load.ids()) - set(run.ids("end"))
    return bool(lost), f"{len(lost)} of {len(run.load.ids())} tasks never finished"


def stalls(run, *fault):
    run.drop(*fault)
    before = len(run.ids("begin"))
    wait(lambda: len(run.ids("begin")) >= before + 10, TIMEOUT)
    more, alive = len(run.ids("begin")) - before, run.victim.poll() is None
    return alive and not more, f"the worker began {more} more tasks and {'is alive' if alive else 'exited'}"


def libfaketime(run, offset):
    """Returns the environment in which a program's wall clock is wrong by offset, such as "+10" for 10 s ahead."""
    libraries = glob.glob("/usr/lib*/faketime/libfaketimeMT.so.1") + glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        sys.exit("not reproduced: libfaketime is missing")
    return {"LD_PRELOAD": libraries[0], "FAKETIME": offset}


def go_overlay(run, offset):
    """Does the same for `go run`. Go programs ignore libfaketime, so the offset is compiled into time.Now."""
    original = Path(subprocess.check_output(["go", "env", "GOROOT"], text=True).strip(), "src/time/time.go")
    source, reading = original.read_text(), "sec, nsec, mono := runtimeNow()\n"
    if reading not in source:
        sys.exit("not reproduced: this version of Go reads the clock in another way")
    folder = Path(run.enter_context(tempfile.TemporaryDirectory()))
    (folder / "time.go").write_text(source.replace(reading, f"{reading}sec += {offset}\n"))
    (folder / "overlay.json").write_text(json.dumps({"Replace": {str(original): str(folder / "time.go")}}))
    return {"GOFLAGS": f"-overlay={folder / 'overlay.json'}"}


def repeats(run, offset, wrong_clock=libfaketime):
    run.worker(**wrong_clock(run, offset if run.faulty else "+0"))
    for _ in range(2):  # A worker that is mostly idle may never have a task when the other looks for expired leases.
        run.callback(Process(run.load.args, run.env).kill)
    wait(lambda: len(begun := run.ids("begin")) > len(set(begun)), 3 * TIMEOUT)
    begun = run.ids("begin")
    twice = {task for task in begun if begun.count(task) > 1}
    return bool(twice), f"{len(twice)} of {len(set(begun))} tasks ran more than once"


BRPOP_REPLY = rb'^\*2\r\n\$6\r\ncelery\r\n.*"body"'
CASES = {  # the queue, the check, and its fault
    "asynq-clock": ("asynq", repeats, "+90", go_overlay),
    "celery-ack-reset": ("celery", stalls, rb"ZREM.*HDEL"),
    "celery-ack-timeout": ("celery", stalls, rb"ZREM.*HDEL", lambda run: time.sleep(10)),
    "celery-claim-reset": ("celery", loses, BRPOP_REPLY),
    "celery-claim-crash": ("celery", loses, BRPOP_REPLY, lambda run: run.victim.kill()),
    "celery-clock": ("celery", repeats, "-10"),
    "dramatiq-claim-reset": ("dramatiq", loses, rb'"actor_name"'),
    "dramatiq-clock": ("dramatiq", repeats, "+10"),
    "rq-clock": ("rq", repeats, "-150"),
}


def attempt(faulty, queue, check, *fault):
    with Run() as run:
        run.start(queue, faulty)
        return check(run, *fault)


if __name__ == "__main__":
    names = sys.argv[1:]
    if not names or not set(names) <= set(CASES):
        sys.exit(f"{__doc__}\nCases: {', '.join(CASES)}")
    controls, results = [], []
    for name in names:
        control_failed, control = attempt(False, *CASES[name])
        failed, result = attempt(True, *CASES[name])
        if control_failed or not failed:
            sys.exit(f"not reproduced: in {name}, {result}; without the fault, {control}")
        controls.append(control)
        results.append(result)
    print("control: without the fault,", "; ".join(controls))
    print("reproduced:", "; ".join(results))
