"""Lockproof's adapter kit for Python: makes a lock library testable by locksim.

    import lockproof, redis

    class RedisLock(lockproof.Adapter):
        lease = "fixed"

        def connect(self):
            self.redis = redis.Redis(self.env.host, self.env.port)

        def try_acquire(self, call):
            lock = self.redis.lock(call.key, timeout=self.env.ttl)
            call.valid_for(self.env.ttl)
            return lock if lock.acquire(blocking=False) else None

        def release(self, lock):
            lock.release()

    RedisLock().run()

The kit speaks the subject protocol (docs/reference/subject-protocol.md) on standard input and output. From its
import on, whatever else is written to standard output goes to standard error. Durations are in seconds.
It needs Python 3.15 and nothing else.
"""

import json
import os
import queue
import re
import sys
import threading
import time

__all__ = ["Adapter", "Call", "Env", "Lost"]

_CONNECT_EVERY = 0.2  # between attempts to connect
_CONNECT_FAILURES = 3  # that an acquire waits through: clients that start together may collide once
_CANCEL_EVERY = 0.1  # between calls of an on_cancel function, which may have come too early
_CHECK_LIMIT = 5  # for is_valid: half of what the harness allows for an answer
_OPEN_LIMIT = 5  # for the main script to reach run again
_DROP_GRACE = 1  # for a dropped client's calls to end, before it is disconnected
_ROUNDING = 0.001  # of a lease's length by a server that counts in milliseconds
_MESSAGE_LIMIT = 2000  # characters of an error, far below the limit of a line

_out = os.fdopen(os.dup(1), "wb")
os.dup2(2, 1)
sys.stdout = sys.stderr

_opening = threading.local()  # on a thread that runs the main script again: the client that gets its adapter
_checks = queue.SimpleQueue()  # calls of is_valid, in the order of their deadlines


class Lost(Exception):
    """Raise it from release, reenter or downgrade if the library says that the lease was already over."""


class Adapter:
    """A lock library under test. Each client has one adapter.

    A process may host many clients. The kit runs the main script again for each, so that they share imported
    modules, but not the script's own variables.

    Define try_acquire and release, and of the rest what the library has. `lock` is whatever try_acquire
    or acquire returned. Each lease has a thread of its own, on which it is acquired, tested and released.
    If an acquire is not granted, the next one is a retry by the same caller, and runs on the same thread.
    An exception fails the call and leaves its outcome open; a release that failed may be called again.

    Optional methods:

    acquire(call)
        Like try_acquire, but waits in the library's own way. Without it, the kit polls try_acquire. It must
        return or raise soon after call.cancelled is set: see Call.on_cancel. None means that the library
        stopped waiting.
    is_valid(lock)
        The library's "do I still hold it?". True is a claim about now: if another client holds the lock then, that
        is a violation whatever the fault. A mere flag that a background task sets belongs in the loss callback.
        A holder that gets an exception or no answer does not use the lock.
    remaining(lock)
        The seconds that the library says are left of the lease. It runs on any thread and must not block.
    token(lock)
        The fencing token, a positive integer.
    reenter(lock, call)
        Acquires the lock again as its holder. Returns the inner lock, or None if it is refused.
    downgrade(lock, call)
        Turns an exclusive lock into a shared one and returns that. After an exception, lock is released.
    close()
        Closes the client. Define it only if the library says that this releases its locks.
    disconnect()
        Stops the library's threads and reconnection once the harness has cut this client off for good, even if
        connect failed. It only saves CPU time, and is not tested.
    """

    name = None
    """The library and its version, for reports. The default is the name of the class."""
    lease = None
    """The kind of lease: "fixed" if it expires after env.ttl, "renewed" if it is renewed in the background,
    "connection" if it lasts as long as the holder's connection or process, or "permanent" if it outlasts a crash
    for good. Harm that follows from the kind of lease is a violation unless that is declared."""
    shared_by_threads = False
    """Set it if the library says that a lock belongs to a client, and does not exclude that client's threads."""
    max_clock_skew = 0
    """How far the wall clocks of two hosts may differ, in seconds. Set it only if the library says that it needs
    synchronized clocks."""
    loss_callback = False
    """Set it if the library calls back on a loss, and pass it call.lost."""
    shared = False
    """Set it if the library has read locks, and look at call.shared."""
    read_in_write = True
    """With shared and reenter, a writer's thread also calls try_acquire for the read lock. Clear it if it must not."""
    permits = 1
    """The number of holders that a semaphore admits."""
    needs_expiry = False
    """Set it if the server must remove keys that have not been written for env.ttl."""
    many_clients = True
    """Clear it if each client needs its own process, as when the library has global settings."""
    env = None
    """The Env, from connect and promises on."""

    def connect(self):
        """Connects to the server in self.env. It is called again until it raises no exception."""

    def try_acquire(self, call):
        """Tries once to acquire call.key. Returns the lock, or None or False if another client holds it."""
        raise NotImplementedError("the adapter has no try_acquire")

    def release(self, lock):
        """Releases a lock. Raises Lost if the library says that it was no longer held.

        If the library's release can be cancelled, keep the call beside the lock, and use call.on_cancel here.
        """
        raise NotImplementedError("the adapter has no release")

    def promises(self):
        """Returns what the library promises beyond mutual exclusion, such as {"tokens": True}."""
        return {}

    def run(self):
        """Serves the harness until standard input ends, and exits."""
        if client := getattr(_opening, "client", None):
            client.host(self)
            raise SystemExit  # ends only this thread
        _Process(self).serve()


class Env:
    """The settings of a run, and how this client reaches the server.

    ttl, renew_every, poll_every, request_timeout: configure the library with them where it allows that.
    ttl_ms: ttl in whole milliseconds. max_clock_drift: the error of a clock's rate, such as 0.01.
    address, or host and port: this client's proxy. No fault reaches a connection to any other address.
    addresses: one proxy for each of several servers. directory: shared by all clients if there is no server.
    namespace: the bucket or table of this run, or a prefix for keys.
    user, password, token, tls: credentials, or None. client, owner: this client's number and name.
    """

    def __init__(self, request):
        settings, server = request["settings"], request.get("server", {})
        self.ttl, self.ttl_ms = settings["ttl_ns"] / 1e9, settings["ttl_ns"] // 1_000_000
        self.renew_every = settings["renew_every_ns"] / 1e9
        self.poll_every = settings["poll_every_ns"] / 1e9
        self.request_timeout = settings["request_timeout_ns"] / 1e9
        self.max_clock_drift = settings["max_clock_drift_ppm"] / 1e6
        self.client, self.owner = request.get("client", 0), request.get("owner")
        self.address, self.directory = server.get("address"), server.get("directory")
        self.addresses = server.get("addresses", [self.address] if self.address else [])
        host, _, port = (self.address or "").rpartition(":")
        self.host, self.port = host.strip("[]") or None, int(port) if port else None
        self.namespace = server.get("container", "")
        self.user, self.password, self.token, self.tls = map(server.get, ("user", "password", "token", "tls"))


class Call:
    """One attempt to acquire a lock, and the hold that follows if it succeeds.

    name: the lock's name. key: the name within env.namespace; use it unless the namespace is a table or bucket.
    shared: a read lock is wanted. renew: false if the lease should not be renewed in the background.
    caller: a unique name for the caller, which its retries keep. Pass it to a library that asks for an owner's ID.
    cancelled: a threading.Event that is set when the caller gives up. Each release has a new one.
    """

    def __init__(self, client, request, outer=None):
        namespace = client.adapter.env.namespace
        self.name = request["lock"]
        self.key = f"{namespace}-{self.name}" if namespace else self.name
        self.shared, self.renew = request.get("shared", False), not request.get("no_renewal")
        self.caller = outer.caller if outer else request["caller"]
        self.cancelled = self._waiter = self._began = self._until = self._if_granted = None
        self._client, self._lost = client, False
        self._released = None  # the ID of the lease whose successful release has ended the hold
        # These belong to the thread, which a read inside a write shares with the outer call.
        self._leases, self._jobs = (outer._leases, outer._jobs) if outer else ({}, queue.SimpleQueue())

    def on_cancel(self, function):
        """Has function called on another thread when the caller gives up, and again until acquire or release ends."""
        self._waiter.on_cancel = function
        self._waiter.interrupt()

    @property
    def lost(self):
        """The function to call, on any thread, when the library reports a loss. It ignores its arguments.

        A call after a successful release is a bug of the library. If one event stands for both a release and a loss,
        stop listening to it before the release.
        """
        if not self._client.adapter.loss_callback:
            _fatal("the adapter uses call.lost: set loss_callback = True")
        return lambda *_, **__: self._client.signal_loss(self)

    def valid_for(self, seconds, since=None):
        """Says that the server grants a lease of this length, so the holder stops in time.

        The lease counts from before the request, less a margin for clock drift. In try_acquire, reenter and
        downgrade the kit knows that time, and applies the lease if the call succeeds. In acquire and after a
        renewal, pass a time.monotonic() from before the request.
        """
        seconds = seconds * (1 - self._client.adapter.env.max_clock_drift) - _ROUNDING
        if since is not None:
            self._until = since + seconds
        elif self._began is not None:
            self._if_granted = self._began + seconds
        else:
            _fatal("outside try_acquire, call.valid_for needs since: when the request was sent")

    def _attempt(self, waiter, function, *arguments, waits=False):
        self._waiter, self.cancelled = waiter, waiter.cancelled
        self._began, self._if_granted = None if waits else time.monotonic(), None
        try:
            lock = function(*arguments, self)
            return None if lock is False else lock
        finally:
            self._began = waiter.on_cancel = None


class _Waiter:
    """A request that can be cancelled."""

    def __init__(self, client, kind):
        self.client, self.kind, self.cancelled, self.on_cancel = client, kind, threading.Event(), None
        self.done, self.insisting = False, threading.Lock()
        self.retry = queue.SimpleQueue()  # after an acquire that was not granted: the next request and waiter, or None

    def cancel(self):
        self.cancelled.set()
        self.interrupt()

    def interrupt(self):
        if self.on_cancel and self.cancelled.is_set() and self.insisting.acquire(blocking=False):
            self.client.start(self.insist)

    def insist(self):
        while not (self.done or self.client.gone):
            if function := self.on_cancel:
                self.client.attempt(function)
            time.sleep(_CANCEL_EVERY)


class _Lease:
    def __init__(self, id, call, lock):
        self.id, self.call, self.lock = id, call, lock
        self.ending = False  # its release has begun, so is_valid is not asked
        self.denied = False  # is_valid has said no, and may yet say yes again


class _Process:
    """Reads the requests, and hands each to the client of its channel."""

    def __init__(self, adapter):
        self.clients = {0: _Client(0, adapter)}
        self.script = sys._getframe()
        while self.script and self.script.f_code.co_name != "<module>":
            self.script = self.script.f_back

    def serve(self):
        threading.Thread(target=_expire_checks, daemon=True).start()
        try:
            for line in sys.stdin.buffer:
                self.dispatch(json.loads(line))
        except BaseException as e:
            _log(e)
            os._exit(1)
        os._exit(0)  # without waiting for the library's threads

    def dispatch(self, request):
        kind, channel = request["type"], request.get("channel", 0)
        if kind == "init" and channel:
            self.clients[channel] = self.open(channel, request)
        elif channel not in self.clients:
            pass  # dropped before its init
        elif kind == "drop":
            self.clients.pop(channel).drop()
        elif kind == "describe":
            self.clients[channel].describe(request, self.can_host_many())
        else:
            self.clients[channel].dispatch(request)

    def open(self, channel, init):
        """Returns a client with a new adapter, from another run of the main script."""
        client = _Client(channel, None, init)
        variables = {name: value for name, value in self.script.f_globals.items() if name.startswith("__")}

        def run():
            _opening.client = client
            try:
                exec(self.script.f_code, variables)
            finally:
                client.opened.set()

        threading.Thread(target=run, daemon=True).start()
        client.opened.wait(None if init else _OPEN_LIMIT)
        if init and not client.adapter:
            _fatal("the main script did not call run again: set many_clients = False")
        return client

    def can_host_many(self):
        first = self.clients[0].adapter
        if not (first.many_clients and self.script and self.script.f_globals.get("__name__") == "__main__"):
            return False
        try:
            with open(self.script.f_code.co_filename, "rb") as source:
                if re.search(rb"putenv|environ(\.update|\.setdefault|\[[^]]*\] *=[^=])", source.read()):
                    return False  # a client could get another's address from the environment
        except OSError:
            return False
        second = self.open(0, None).adapter
        return second is not None and second is not first


class _Client:
    def __init__(self, channel, adapter, init=None):
        self.channel, self.adapter, self.init, self.waiters, self.leases = channel, adapter, init, {}, {}
        self.mutex = threading.RLock()  # orders the messages, and guards the leases and their loss
        self.changed = threading.Condition(self.mutex)  # by an attempt to connect, or a cancellation
        self.opened, self.dropped, self.threads = threading.Event(), threading.Event(), set()
        self.ungranted = None  # the waiter of the last acquire that was not granted, whose thread awaits a retry
        self.closed = self.gone = False  # gone: dropped, and its grace is over
        self.connected, self.connect_failures, self.connect_error = False, 0, "no answer yet"

    def has(self, method):
        return callable(getattr(self.adapter, method, None))

    def host(self, adapter):
        """The life of a channel's client, on the thread of its main script. Without init, it is only a trial."""
        self.adapter = adapter
        if not self.init:
            return self.opened.set()
        self.initialize(self.init)
        self.opened.set()
        self.guard(self.connect)
        self.dropped.wait()
        if self.connected and self.has("close") and not self.closed:
            self.start(adapter.close)
        with self.changed:
            self.changed.wait_for(lambda: not self.threads, _DROP_GRACE)
        self.gone = True
        if self.has("disconnect"):
            self.attempt(adapter.disconnect)
        return None

    def drop(self):
        with self.mutex:
            self.dropped.set()
            self.cancel(*self.waiters.values())
            self.pass_retry(None)
            for lease in self.leases.values():
                lease.call._jobs.put(lambda: None)  # wakes its thread

    def cancel(self, *waiters):
        with self.changed:
            for waiter in waiters:
                waiter.cancel()
            self.changed.notify_all()

    def start(self, function, *arguments):
        """Runs function on a new thread."""

        def run():
            self.guard(function, *arguments)
            with self.changed:
                self.threads.remove(thread)
                self.changed.notify_all()

        thread = threading.Thread(target=run, daemon=True)
        self.threads.add(thread)
        thread.start()

    def guard(self, function, *arguments):
        """Calls function. An exception would leave a request unanswered, so it is fatal until the drop."""
        try:
            function(*arguments)
        except BaseException as e:
            if not self.dropped.is_set():
                _log(e)
                os._exit(1)

    def attempt(self, function, *arguments):
        """Calls function, whose failure changes nothing."""
        try:
            function(*arguments)
        except Exception as e:
            self.log(e)

    def log(self, error):
        if not self.dropped.is_set():
            _log(error)

    def send(self, message):
        if self.dropped.is_set():
            return
        if self.channel:
            message["channel"] = self.channel
        with self.mutex:
            try:
                _out.write(json.dumps(message).encode() + b"\n")
                _out.flush()
            except OSError:
                os._exit(0)  # the harness is gone

    def answer(self, request, type="ok", **fields):
        with self.mutex:
            if waiter := self.waiters.pop(request["id"], None):
                waiter.done = True
                if waiter.kind == "acquire" and type != "ok":
                    self.await_retry(waiter)  # before the answer, on which the retry may follow at once
            self.send({"type": type, "id": request["id"], **request.get("times", {}), **fields})

    def await_retry(self, waiter):
        """Keeps the thread of an acquire that was not granted for the next acquire, and ends any earlier such thread."""
        self.pass_retry(None)
        self.ungranted = waiter
        if self.dropped.is_set():
            self.pass_retry(None)

    def pass_retry(self, retry):
        """Hands a request and its waiter, or None, to the thread that awaits a retry. Reports whether there is one."""
        with self.mutex:
            waiter, self.ungranted = self.ungranted, None
        if waiter:
            waiter.retry.put(retry)
        return waiter is not None

    def fail(self, request, error):
        if isinstance(error, Lost) and "lease" in request:
            self.answer(request, "lost", at_ns=time.monotonic_ns())
        else:
            self.answer(request, "error", message=_describe(error))

    def dispatch(self, request):
        kind = request["type"]
        if kind == "init":
            self.initialize(request)
            self.start(self.connect)
        elif kind == "acquire":
            self.waiters[request["id"]] = waiter = _Waiter(self, kind)
            if not self.pass_retry((request, waiter)):
                self.start(self.serve_caller, request, waiter)
        elif kind == "cancel":
            if waiter := self.waiters.get(request["id"]):
                self.cancel(waiter)
        elif kind == "check":
            self.check(request)
        elif kind == "release" or kind in ("reenter", "downgrade") and self.has(kind):
            self.enqueue(request)
        elif kind == "close" and self.has(kind):
            self.closed = True
            self.start(self.close, request)
        else:
            self.answer(request, "error", message=f"the adapter cannot {kind}", definite=True)

    def initialize(self, request):
        self.adapter.env = Env(request)
        self.answer(request, protocol=1)

    def describe(self, request, many_clients):
        a = self.adapter
        a.env = a.env or Env(request)
        can = {
            "shared": a.shared, "loss": a.loss_callback or self.has("is_valid"), "reentrant": self.has("reenter"),
            "downgrade": self.has("downgrade"), "close": self.has("close"), "expiry": a.needs_expiry,
            "read_in_write": a.read_in_write and a.shared and self.has("reenter"), "many_clients": many_clients,
        }
        permits = {} if a.permits == 1 else {"permits": a.permits}
        lease = {} if a.lease is None or self.has("lease") else {"lease_kind": str(a.lease)}
        name = a.name or type(a).__name__
        self.answer(request, protocol=1, name=name, promises=a.promises(), can=[c for c in can if can[c]],
                    wall_ns=int(time.time() * 1e9), shared_by_threads=bool(a.shared_by_threads),
                    max_clock_skew=f"{a.max_clock_skew or 0:f}s", **permits, **lease)

    def connect(self):
        while True:
            try:
                self.adapter.connect()
                self.connected = True
            except Exception as e:
                if not self.connect_failures:
                    self.log(e)
                self.connect_error = _describe(e)
                self.connect_failures += 1
            with self.changed:
                self.changed.notify_all()
            if self.connected or self.dropped.wait(_CONNECT_EVERY):
                return

    def serve_caller(self, request, waiter):
        """The thread of a caller: serves its acquire, and its retries until one is granted."""
        caller = os.urandom(8).hex()
        while not self.hold({**request, "caller": caller}, waiter) and (retry := waiter.retry.get()):
            request, waiter = retry

    def hold(self, request, waiter):
        """Acquires a lease, and makes all later calls on it. Returns its call if it was granted."""
        limit = self.connect_failures + _CONNECT_FAILURES
        with self.changed:
            self.changed.wait_for(lambda: self.connected or self.connect_failures >= limit or waiter.cancelled.is_set())
        if not self.connected:
            return self.answer(request, "error", message="cannot connect: " + self.connect_error, definite=True)
        call = self.acquire(request, waiter)
        # Requests may have come while the last lease was released.
        while call and (call._leases or not call._jobs.empty()) and not self.dropped.is_set():
            call._jobs.get()()
        for lease in reversed(list(call._leases.values()) if call and not self.closed else []):  # left by a drop
            self.attempt(self.unlock, lease)
        return call

    def acquire(self, request, waiter):
        """Answers an acquire, and returns its call if it was granted."""
        waits = self.has("acquire") and not request.get("try")
        function, asked = self.adapter.acquire if waits else self.adapter.try_acquire, False
        while not waiter.cancelled.is_set():
            call, asked = Call(self, request), True
            try:
                lock = _timed(request, call._attempt, waiter, function, waits=waits)
            except BaseException as e:
                return self.fail(request, e)
            if lock is not None:
                self.grant(request, call, lock)
                return call
            if request.get("try") or waits and not waiter.cancelled.is_set():
                return self.answer(request, "held")
            waiter.cancelled.wait(self.adapter.env.poll_every)
        return self.answer(request, "error", message="the caller gave up", definite=not (waits and asked))

    def grant(self, request, call, lock):
        lease, call._until = _Lease(request["id"], call, lock), call._if_granted or call._until
        token = {"token": int(self.adapter.token(lock))} if self.has("token") else {}
        validity = self.validity(lease, time.monotonic_ns())
        with self.mutex:
            self.leases[lease.id] = call._leases[lease.id] = lease
            self.answer(request, **token, **validity)
            if call._lost:
                self.send({"type": "lost", "lease": lease.id, "at_ns": time.monotonic_ns()})

    def validity(self, lease, at):
        if self.has("remaining"):
            return {"at_ns": at, "valid_ns": int(self.adapter.remaining(lease.lock) * 1e9)}
        until = lease.call._until
        return {"at_ns": at} if until is None else {"at_ns": at, "valid_ns": int(until * 1e9) - at}

    def signal_loss(self, call):
        with self.mutex:
            if call._released and not call._lost:
                self.send({"type": "lost", "lease": call._released, "at_ns": time.monotonic_ns()})
            self.lose(call)

    def lose(self, call):
        with self.mutex:
            if call._lost:
                return
            call._lost = True
            for lease in call._leases.values():
                if lease.call is call:
                    self.send({"type": "lost", "lease": lease.id, "at_ns": time.monotonic_ns()})

    def note_validity(self, lease, valid):
        with self.mutex:
            if not valid:
                self.lose(lease.call)
            elif lease.denied:
                lease.call._lost = False
            lease.denied = not valid

    def check(self, request):
        at, once = time.monotonic_ns(), threading.Lock()

        def report(sure, confirmed=False):
            if not once.acquire(blocking=False):
                return
            validity = lease and (self.validity(lease, at) if sure else {"at_ns": at, "valid_ns": 0})
            with self.mutex:
                if lease and not lease.call._lost:
                    self.answer(request, confirmed=confirmed, **validity)
                else:
                    self.fail(request, Lost())

        def ask():
            sure, valid = True, False
            try:
                if not (once.locked() or lease.ending):
                    valid = bool(self.adapter.is_valid(lease.lock))
                    self.note_validity(lease, valid)
            except Exception as e:
                self.log(e)
                sure = False
            report(sure, confirmed=valid)

        with self.mutex:
            lease = self.leases.get(request["lease"])
            if lease and self.has("is_valid") and not lease.ending and (lease.denied or not lease.call._lost):
                _checks.put((time.monotonic() + _CHECK_LIMIT, once, report))
                lease.call._jobs.put(ask)
                return
        report(True)

    def enqueue(self, request):
        """Hands a release, reenter or downgrade to the thread of its lease."""
        self.waiters[request["id"]] = waiter = _Waiter(self, request["type"])

        def job():
            if lease.id not in self.leases:
                self.fail(request, Lost())
            elif request["type"] == "release":
                self.release(request, lease, waiter)
            else:
                self.derive(request, lease, waiter)

        with self.mutex:
            if lease := self.leases.get(request["lease"]):
                lease.call._jobs.put(job)
            else:
                self.fail(request, Lost())

    def forget(self, lease):
        with self.mutex:
            del self.leases[lease.id], lease.call._leases[lease.id]

    def unlock(self, lease, waiter=None):
        """Calls release, which only waiter can cancel."""
        lease.ending = True
        lease.call._attempt(waiter or _Waiter(self, "release"), lambda _: self.adapter.release(lease.lock), waits=True)

    def release(self, request, lease, waiter):
        try:
            _timed(request, self.unlock, lease, waiter)
        except BaseException as e:
            if isinstance(e, Lost):
                self.forget(lease)
            return self.fail(request, e)
        with self.mutex:
            self.forget(lease)
            if not any(other.call is lease.call for other in lease.call._leases.values()):
                lease.call._released = lease.id
            return self.answer(request)

    def derive(self, request, lease, waiter):
        """Answers a reenter or a downgrade."""
        downgrades, call, lock, error = request["type"] == "downgrade", lease.call, None, None
        try:
            if request.get("shared"):
                call = Call(self, {"lock": call.name, "shared": True, "no_renewal": not call.renew}, call)
                lock = call._attempt(waiter, self.adapter.try_acquire)
            else:
                lock = call._attempt(waiter, getattr(self.adapter, request["type"]), lease.lock)
        except BaseException as e:
            error = e
        if downgrades and lock is None:
            error = error or RuntimeError("downgrade returned no lock")
            self.attempt(self.unlock, lease)
        if downgrades:
            with self.mutex:
                self.forget(lease)
                call._lost = False  # a loss until now was the writer's
        if error:
            self.fail(request, error)
        elif lock is None:
            self.answer(request, "held")
        else:
            self.grant(request, call, lock)

    def close(self, request):
        with self.mutex:
            for lease in self.leases.values():
                lease.ending = True
            self.cancel(*[waiter for waiter in self.waiters.values() if waiter.kind != "release"])
        try:
            if self.connected:
                self.adapter.close()
        except Exception as e:
            return self.fail(request, e)
        return self.answer(request)


def _timed(request, function, *arguments, **keywords):
    """Calls function, and records the times for the answer to request."""
    times = request.setdefault("times", {"started_ns": time.monotonic_ns()})
    try:
        return function(*arguments, **keywords)
    finally:
        times["ended_ns"] = time.monotonic_ns()


def _expire_checks():
    """Answers the checks for which is_valid takes too long."""
    while True:
        deadline, answered, report = _checks.get()
        if not answered.locked():
            time.sleep(max(0, deadline - time.monotonic()))
            report(False)


def _describe(error):
    return f"{type(error).__name__}: {error}"[:_MESSAGE_LIMIT]


def _log(error):
    sys.__excepthook__(type(error), error, error.__traceback__)


def _fatal(message):
    print("lockproof:", message, file=sys.stderr, flush=True)
    os._exit(1)
