"""Lockproof's exclusive lock on Redis, as docs/lock/protocol.md specifies it.

    lock = Lock(redis.Redis(socket_timeout=1), "nightly")
    with lock.acquire() as lease:
        write_report(fencing_token=lease.token)

It shares locks with the Go package and with lockrun, and waits for their readers. Store and Lease
are the protocol's four rules. Call adds waiting, readers and order. Durations are in seconds.
"""

import base64
import collections
import contextlib
import json
import math
import os
import random
import secrets
import socket
import string
import threading
import time
import urllib.parse

import redis

VERSION = 3
MAX_NAME = 944
MAX_TOKEN = 2**63 - 1
MAX_TTL_MS = 366 * 24 * 3600 * 1000
MAX_TICKET_TTL = 30  # a dead waiter delays the others for this long
MAX_POLL = 3  # limits the delay after a missed notice
MAX_REMEMBERED = 4096  # keys; forgetting one is safe, but starts its ttl again

# Compare-and-swap, or a delete if the new revision is empty. It returns whether it has written, and the current version.
SWAP = """
local revision, value, old, new, record, channel, notice = unpack(ARGV)
local matches = (redis.call('HGET', KEYS[1], revision) or '') == old
if matches then
    if new == '' then
        redis.call('HDEL', KEYS[1], revision, value)
    else
        redis.call('HSET', KEYS[1], revision, new, value, record)
    end
    redis.pcall('PUBLISH', channel, notice)
end
return {matches and 1 or 0, redis.call('HMGET', KEYS[1], revision, value)}
"""

# One version of a key. revision is "" if the key does not exist. opens is when rule 3 lets this client replace it.
# sent is when this client sent it, if the store has acknowledged that write, and otherwise None.
View = collections.namedtuple("View", "key revision record opens sent")


class LeaseLost(Exception):
    """The lease ended before it was released."""


class BadRecord(Exception):
    """The record has another version or an impossible value."""


class Stopped(Exception):
    """The caller has given up, or would have to wait and must not."""


class Lock:
    """A named lock. Keep it between calls: it remembers since when a dead holder has been silent.

    Give the client a socket_timeout of about ttl/6, and leave decode_responses off. Threads may share a Lock.
    drift limits the error of the clock's rate. namespace and fair are lockrun's --namespace and --fair.
    """

    def __init__(self, client, name, ttl=10.0, owner=None, drift=0.01, namespace="lockproof", fair=False):
        if not 1 <= round(ttl * 1000) <= MAX_TTL_MS:
            raise ValueError("ttl must be between 1 ms and 366 days")
        self.name = name
        self.ttl = ttl
        self.owner = owner or f"{socket.gethostname()}/{os.getpid()}"
        self.fair = fair
        self.store = Store(client, namespace, ttl, drift)
        escaped = urllib.parse.quote(name, safe="$&+:=@")
        if not 1 <= len(escaped) <= MAX_NAME or name.startswith(("lockproof-readers/", "lockproof-queue/")):
            raise ValueError(f"name must have 1 to {MAX_NAME} bytes once escaped, and not be the key of a reader or waiter")
        self.readers = f"lockproof-readers/{escaped}/"
        self.queue = f"lockproof-queue/{escaped}/"

    def acquire(self, wait=True, cancel=None, on_lost=None):
        """Returns a Lease, or None if the lock is held and wait is false, or once the Event cancel is set.

        on_lost is called on another thread if the lease is lost. Raises RedisError after failing for a ttl.
        """
        cancel = cancel or threading.Event()
        backoff = Backoff(self.store.poll, cancel)
        with self.store.client.pubsub() as notices, contextlib.suppress(Stopped):
            while True:
                backoff.wait()
                with contextlib.suppress(LeaseLost):  # of the ticket, or while it waited for readers
                    return Call(self, wait, cancel, notices).acquire(on_lost)
        return None


class Backoff:
    """Slows down a loop that makes no progress, to about one round in each poll. Call wait before each round."""

    def __init__(self, poll, stop):
        self._poll = poll
        self._stop = stop
        self._pause = 0
        self._began = -math.inf  # the last round

    def wait(self):
        if now() - self._began >= self._poll:  # the loop is new, or slow enough by itself
            self._pause = 0
        else:
            self._stop.wait(random.uniform(self._pause / 2, self._pause))
            self._pause = min(max(2 * self._pause, self._poll / 256), self._poll)
        self._began = now()


class Store:
    """The keys on Redis. A request is repeated until it is answered, a ttl has passed, or the Event stop is set."""

    def __init__(self, client, namespace, ttl, drift):
        self.client = client
        self.drift = drift
        self.poll = min(ttl / 10, MAX_POLL)
        self._retry_for = ttl
        self._prefix = namespace + ":"
        self._channel = f"{namespace}:changes:{client.get_connection_kwargs().get('db', 0)}"
        self._seen = {}  # key: the last View

    def read(self, key, stop):
        return self._view(key, *self._request(stop, self.client.hmget, *self._place(key)))

    def scan(self, directory, stop):
        """Returns the Views of a directory in the order of their keys."""
        fields = self._request(stop, self.client.hgetall, self._prefix + directory)
        names = sorted({field.partition(b":")[2] for field in fields})
        return [self._view(directory + n.decode(), fields.get(b"revision:" + n), fields.get(b"value:" + n)) for n in names]

    def write(self, view, record, stop):
        """Rule 1: replaces view by record, or deletes the key if that is None. Returns the current View."""
        revision = value = ""
        if record is not None:
            incarnation, count, _ = view.revision.split("-") if view.revision else (draw(13), 0, None)
            revision = f"{incarnation}-{int(count) + 1}-{draw(26)}"
            value = json.dumps(present({**record, "beat": view.record["beat"] + 1}), separators=(",", ":"))
        arguments = *self._place(view.key), view.revision, revision, value, self._channel, notice(view.key)
        sent = now()
        written, version = self._request(stop, self.client.eval, SWAP, 1, *arguments)
        current = self._view(view.key, *version)
        written_before = revision and current.revision == revision  # by a request whose reply was lost
        return current._replace(sent=sent) if written or written_before else current

    def watch(self, notices, views, stop):
        """Sleeps until one of the views may have changed or is open, and for at most one poll."""
        end = min(now() + self.poll, *(view.opens for view in views))
        wanted = {notice(view.key) for view in views}
        try:
            if not notices.subscribed:
                notices.subscribe(self._channel)
            while (left := end - now()) > 0:
                message = notices.get_message(timeout=left)
                if message and (message["type"] == "subscribe" or message["data"] in wanted):
                    return
        except redis.RedisError:
            stop.wait(end - now())

    def _place(self, key):
        """Returns the hash that holds a key, and the fields of its revision and its value."""
        directory, slash, name = key.rpartition("/")
        if slash:
            return self._prefix + directory + slash, "revision:" + name, "value:" + name
        return self._prefix + key, "revision", "value"

    def _request(self, stop, command, *arguments):
        deadline = now() + self._retry_for
        while not stop.is_set():
            try:
                return command(*arguments)
            except redis.RedisError:
                if now() > deadline:
                    raise
                stop.wait(self.poll)
        raise Stopped

    def _view(self, key, revision, value):
        """Rule 3: a key is open if it has no holder, or once this client has seen the same revision for a ttl."""
        if revision is None and value is None:
            return absent(key)
        if revision is None:
            raise BadRecord(f"{key} has no revision")
        record = parse(value)
        opens = -math.inf
        if "holder" in record:
            opens = now() + record["holder"]["ttl_ms"] / 1000 * (1 + self.drift)
        view = View(key, revision.decode(), record, opens, None)
        earlier = self._seen.get(key)
        if earlier and earlier.revision == view.revision:
            return earlier
        if len(self._seen) >= MAX_REMEMBERED:
            self._seen.clear()
        self._seen[key] = view
        return view


class Lease:
    """The right to one key, from the first write to the release. It is renewed in the background."""

    token = None
    """The fencing token. Pass it to the resource, which should refuse smaller ones."""

    def __init__(self, store, holder_id, owner, ttl, delete=False):
        self._store = store
        self._holder = {"id": holder_id, "owner": owner, "ttl_ms": round(ttl * 1000)}
        self._ttl = self._holder["ttl_ms"] / 1000
        self._delete = delete  # the key, on release
        self._base = None  # the View on which the last write to take the key was based
        self._last = None  # the View of the last acknowledged write
        self._evicted = set()  # the readers that each further write drops from the list
        self._on_lost = None
        self._lost = False
        self._over = threading.Event()
        self._mutex = threading.RLock()

    def remaining(self):
        """Returns for how long the lease is certainly valid. Once that is 0, it stays 0."""
        with self._mutex:
            if self._over.is_set() or not self._last:
                return 0
            return max(0, self._end(self._last) - now())

    def release(self):
        """Ends the lease and frees the lock. Raises LeaseLost if it had ended. May be repeated after a RedisError."""
        self._finish(lost=False)
        if self._base:
            self._remove()
        if self._lost:
            raise LeaseLost(f"the lease with token {self.token} ended before its release")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.release()

    def _end(self, view):
        """Rule 2: a lease counts from when an acknowledged write was sent."""
        return view.sent + self._ttl * (1 - self._store.drift)

    def _owns(self, view):
        return view.record.get("holder", {}).get("id") == self._holder["id"]

    def _write(self, view, record, stop):
        holder = {**self._holder, "renewed_ms": int(time.time() * 1000)}
        return self._store.write(view, {**self._swept(record), "holder": holder}, stop)

    def _swept(self, record):
        readers = [reader for reader in record.get("readers", []) if reader not in self._evicted]
        return {**record, "readers": readers} if readers else {**record, "readers": None, "read_token": None}

    def _take(self, view, stop):
        """Replaces an open view, and reports whether that has started the lease."""
        if view.record["token"] == MAX_TOKEN:
            raise BadRecord("the tokens are used up")
        self._base = view
        view = self._write(view, {**vacated(view), "token": view.record["token"] + 1}, stop)  # rule 4
        backoff = Backoff(self._store.poll, stop)
        while self._owns(view):
            if view.sent is not None and now() < self._end(view):
                self._last = view
                self.token = view.record["token"]
                threading.Thread(target=self._keep, daemon=True).start()
                threading.Thread(target=self._expire, daemon=True).start()
                return True
            backoff.wait()
            view = self._write(view, view.record, stop)  # the reply came too late to give any time
        return False

    def _renew(self):
        """Extends the lease, or raises LeaseLost."""
        view = self._last
        backoff = Backoff(self._store.poll, self._over)
        with contextlib.suppress(redis.RedisError, BadRecord, Stopped):
            while self.remaining() and self._owns(view):
                backoff.wait()
                view = self._write(view, view.record, self._over)
                with self._mutex:
                    if view.sent is not None and self.remaining():  # a late reply does not revive the lease
                        self._last = max(self._last, view, key=self._end)
                        return
        self._finish(lost=True)
        raise LeaseLost

    def _keep(self):
        with contextlib.suppress(LeaseLost):
            while not self._over.wait(self._last.sent + self._ttl / 3 - now()):
                self._renew()

    def _expire(self):
        """Reports the end of the lease even while a renewal hangs. Timers stop during a suspend, hence the limit."""
        while left := self.remaining():
            self._over.wait(min(left, 0.25))
        self._finish(lost=True)

    def _hand_over(self, on_lost):
        """Returns the lease for the caller, or raises LeaseLost."""
        with self._mutex:
            if not self.remaining():
                raise LeaseLost
            self._on_lost = on_lost
        return self

    def _finish(self, lost):
        with self._mutex:
            if self._over.is_set():
                return
            self._lost = lost or not self.remaining()
            self._over.set()
        if lost and self._on_lost:
            self._on_lost()

    def _remove(self):
        """Removes the holder, and makes sure that no write in doubt can bring it back."""
        never = threading.Event()
        view = self._last
        if not view:  # the write to take the key may still be on its way, so replace the version that it names
            view = self._store.write(self._base, vacated(self._base), never)
        backoff = Backoff(self._store.poll, never)
        while self._owns(view):
            backoff.wait()
            view = self._store.write(view, None if self._delete else {**self._swept(view.record), "holder": None}, never)
        if self._delete and view.revision and "holder" not in view.record:
            self._store.write(view, None, never)
        if view.record.get("evicted") == self._holder["id"]:
            self._lost = True


class Call:
    """One attempt to acquire a Lock, under one id."""

    def __init__(self, lock, wait, stop, notices):
        self._lock = lock
        self._store = lock.store
        self._wait = wait
        self._stop = stop
        self._notices = notices
        self._id = secrets.token_hex(16)
        self._lease = Lease(lock.store, self._id, lock.owner, lock.ttl)
        self._ticket = Lease(lock.store, self._id, lock.owner, min(lock.ttl, MAX_TICKET_TTL), delete=True)
        self._ticket_key = None

    def acquire(self, on_lost):
        try:
            try:
                readers = self._take_record()
            finally:
                give_back(self._ticket)
            if readers:
                self._outlast(readers)
                self._lease._renew()  # clears the list
            return self._lease._hand_over(on_lost)
        except BaseException:
            give_back(self._lease)
            raise

    def _take_record(self):
        """Becomes the holder in the lock's record. Returns the readers that are still listed there."""
        backoff = Backoff(self._store.poll, self._stop)
        while True:
            backoff.wait()
            view = self._store.read(self._lock.name, self._stop)
            ahead = self._tickets_ahead() if self._lock.fair else []
            free = not ahead and is_open(view)
            readers = view.record.get("readers", [])
            if not self._wait and (not free or self._sees_reader(readers)):
                raise Stopped
            if free and self._lease._take(view, self._stop):
                return readers
            if self._wait and self._lock.fair and not self._ticket_key:
                self._take_ticket(ahead)
            elif self._wait:
                self._store.watch(self._notices, [ahead[-1] if ahead else view], self._stop)

    def _sees_reader(self, readers):
        """Reports whether the first or the last reader is still there. A try should not keep new readers out in vain."""
        return not all(is_open(self._store.read(self._lock.readers + r, self._stop)) for r in {*readers[:1], *readers[-1:]})

    def _outlast(self, readers):
        """Waits until all the readers are evicted. Only the holder of the record evicts, so that evictions do not conflict."""
        backoff = Backoff(self._store.poll, self._stop)
        while True:
            backoff.wait()
            keys = [self._evict(reader) for reader in readers if reader not in self._lease._evicted]
            alive = [view for view in keys if not is_evicted(view)]
            if not alive:
                return
            if not self._wait:
                raise Stopped
            if not self._lease.remaining():
                raise LeaseLost
            self._store.watch(self._notices, alive, self._stop)

    def _evict(self, reader):
        """Evicts a reader if its key is open. Returns the View of that key."""
        view = self._store.read(self._lock.readers + reader, self._stop)
        backoff = Backoff(self._store.poll, self._stop)
        while is_open(view) and not is_evicted(view):
            backoff.wait()
            view = self._store.write(view, vacated(view), self._stop)
        if is_evicted(view):
            self._lease._evicted.add(reader)
            self._store.write(view, None, self._stop)
        return view

    def _tickets_ahead(self):
        """Returns the tickets before the call's own, or all if it has none.

        It deletes those that have expired, unless another waiter is faster at the first. That one deletes the rest.
        """
        if self._ticket_key and not self._ticket.remaining():
            raise LeaseLost
        ahead = []
        won = None  # the race to delete the first expired ticket
        for view in self._store.scan(self._lock.queue, self._stop):
            if self._ticket_key and view.key >= self._ticket_key:
                break
            if is_open(view) and won is not False:
                view = self._store.write(view, None, self._stop)
                won = won or view.sent is not None
            if view.revision:
                ahead.append(view)
        return ahead

    def _take_ticket(self, ahead):
        numbers = [int(view.key.removeprefix(self._lock.queue)[:20]) for view in ahead]
        self._ticket_key = f"{self._lock.queue}{max(numbers, default=0) + 1:020}-{self._id}-exclusive"
        if not self._ticket._take(absent(self._ticket_key), self._stop):
            raise LeaseLost


def give_back(lease):
    """Releases a lease that the caller never sees. If that fails, it expires."""
    with contextlib.suppress(redis.RedisError, BadRecord, LeaseLost):
        lease.release()


def absent(key):
    return View(key, "", {"v": VERSION, "beat": 0, "token": 0}, -math.inf, None)


def is_open(view):
    return now() >= view.opens


def is_evicted(view):
    """Reports whether a reader's key exists without a holder. To find no key is no proof, since a stale read can miss it."""
    return view.revision != "" and "holder" not in view.record


def vacated(view):
    """Returns the record of an open view without its expired holder."""
    if "holder" not in view.record:
        return view.record
    return {**view.record, "holder": None, "evicted": view.record["holder"]["id"]}


def present(record):
    """Returns the record without its null fields."""
    return {name: value for name, value in record.items() if value is not None}


def integer(n, low=0, high=2**64 - 1):
    return type(n) is int and low <= n <= high


def is_id(value):
    return isinstance(value, str) and value != ""


def parse(value):
    """Decodes and checks a record. The result always has beat and token."""
    with contextlib.suppress(AttributeError, KeyError, TypeError, ValueError):
        record = {"beat": 0, "token": 0, **present(json.loads(value))}
        holder = record.get("holder")
        readers = record.get("readers", [])
        if (
            integer(record["v"], VERSION, VERSION)
            and integer(record["beat"])
            and integer(record["token"], 0 if holder is None else 1, MAX_TOKEN)
            and (holder is None or is_id(holder["id"]) and integer(holder["ttl_ms"], 1, MAX_TTL_MS))
            and isinstance(readers, list)
            and all(is_id(reader) for reader in readers)
        ):
            return record
    raise BadRecord(f"not a lock record of version {VERSION}: {value!r:.200}")


def notice(key):
    return base64.b64encode(key.encode()).rstrip(b"=")


def now():
    """Reads a clock that never goes back and, on Linux, counts during a suspend."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


def draw(length):
    return "".join(secrets.choice(string.ascii_uppercase + string.digits) for _ in range(length))
