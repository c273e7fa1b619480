"""Lockproof's exclusive lock on Redis, as docs/reference/lock-protocol.md specifies it.

    lock = Lock(redis.Redis(socket_timeout=1), "nightly")
    with lock.acquire() as lease:
        write_report(fencing_token=lease.token)

It shares locks with the Go package and with lockrun. Durations are in seconds.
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

import redis

MAX_QUEUE, MAX_WATCHERS, MAX_WAITER_TTL_MS, MAX_TTL_MS = 64, 8, 30_000, 31_622_400_000
HINTS = "credit", "rtt_us", "delay_ms", "excused"

# Compare-and-swap. It returns the current record, whether or not it has written.
SWAP = """
if (redis.call('HGET', KEYS[1], 'revision') or '') == ARGV[1] then
    redis.call('HSET', KEYS[1], 'revision', ARGV[2], 'value', ARGV[3])
    redis.call('PUBLISH', ARGV[4], ARGV[5])
end
return redis.call('HMGET', KEYS[1], 'revision', 'value')
"""

# A record as it was received, and when each entry was first seen and expires, by id. No record has the revision "".
View = collections.namedtuple("View", "revision record seen expiry")


class LeaseLost(Exception):
    """The lease ended before it was released."""


class BadRecord(Exception):
    """The record has another version, an unknown field or an impossible value."""


class Lock:
    """A named lock. Keep it between calls: it remembers since when a dead holder has been silent.

    Give the client a socket_timeout of about ttl/6, and leave decode_responses off. Threads may share a Lock.
    drift limits the error of the clock's rate. namespace is that of lockrun's --namespace.
    """

    def __init__(self, client, name, ttl=10.0, owner=None, drift=0.01, namespace="lockproof"):
        self.client, self.ttl, self.ttl_ms, self.drift = client, ttl, round(ttl * 1000), drift
        if not 1 <= self.ttl_ms <= MAX_TTL_MS:
            raise ValueError("ttl must be between 1 ms and 366 days")
        self.owner, self.poll = owner or f"{socket.gethostname()}/{os.getpid()}", min(ttl / 10, 3)
        self._key, self._notice = f"{namespace}:{name}", base64.b64encode(name.encode()).rstrip(b"=")
        self._channel = f"{namespace}:changes:{client.get_connection_kwargs().get('db', 0)}"
        self._seen = {}  # (id, beat, excused): when it was first received
        self._round_trip = None

    def acquire(self, wait=True, cancel=None, on_lost=None):
        """Returns a Lease, or None if the lock is held and wait is false, or once the Event cancel is set.

        on_lost is called on another thread if the lease is lost. Raises RedisError after failing for a ttl.
        """
        lease = Lease(self, on_lost)
        try:
            with self.client.pubsub() as changes:
                view = lease._wait(wait, cancel or threading.Event(), changes)
        except BaseException:
            with contextlib.suppress(redis.RedisError):  # then the entry expires
                lease._remove()
            raise
        return lease._hold(view) if view else lease._remove()

    def _read(self):
        return self._receive(now(), *self.client.hmget(self._key, "revision", "value"))

    def _swap(self, view, record):
        """Writes record if the revision is still that of view. Returns the current view in either case."""
        incarnation, count, _ = view.revision.split("-") if view.revision else (draw(13), 0, None)
        revision = f"{incarnation}-{int(count) + 1}-{draw(26)}"
        value = json.dumps({k: v for k, v in charge(record).items() if v not in ([], None)}, separators=(",", ":"))
        arguments = view.revision, revision, value, self._channel, self._notice
        return self._receive(now(), *self.client.eval(SWAP, 1, self._key, *arguments))

    def _receive(self, sent, revision, value):
        at, record = now(), parse(b'{"v":1,"token":0}' if revision is None and value is None else value)
        entries = record["holders"] + record["queue"]
        beats = [(e["id"], e["beat"], e.get("excused") or 0) for e in entries]
        self._seen = known = {beat: self._seen.get(beat, at) for beat in beats}
        self._round_trip = max(at - sent, 1e-6)
        seen = {beat[0]: known[beat] for beat in beats}
        expiry = {e["id"]: seen[e["id"]] + e["ttl_ms"] / 1000 * (1 + self.drift) for e in entries}
        return View((revision or b"").decode(), record, seen, expiry)

    def _watch(self, changes, seconds):
        """Sleeps until the record may have changed, for at most seconds."""
        if not changes.subscribed:
            changes.subscribe(self._channel)
        end = now() + seconds
        while (left := end - now()) > 0:
            message = changes.get_message(timeout=left)
            if message and (message["type"] == "subscribe" or message["data"] == self._notice):
                return


class Lease:
    """One entry of the record, from the queue to the release. It is renewed in the background."""

    token = None
    """The fencing token. Pass it to the resource, which should refuse smaller ones."""

    def __init__(self, lock, on_lost):
        self._lock, self._on_lost, self._id, self._beat = lock, on_lost, secrets.token_hex(16), -1
        self._sent = {}  # beat: when its write was sent
        self._named = None  # the revision that the last heartbeat named
        self._mutex, self._over, self._end, self._lost = threading.RLock(), threading.Event(), 0, False

    def remaining(self):
        """Returns for how long the lease is certainly valid. Once that is 0, it stays 0."""
        with self._mutex:
            return 0 if self._over.is_set() else max(0, self._end - now())

    def release(self):
        """Ends the lease and frees the lock. Raises LeaseLost if it had ended. May be repeated after a RedisError."""
        self._finish(lost=False)
        self._remove()
        if self._lost:
            raise LeaseLost(f"the lease with token {self.token} ended before its release")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.release()

    def _own(self, entries):
        return next((e for e in entries if e["id"] == self._id), None)

    def _after(self, entry, fraction):
        """Returns the time at which that fraction of the own entry's ttl has passed since it was sent."""
        return self._sent.get(entry["beat"], -math.inf) + entry["ttl_ms"] / 1000 * fraction

    def _heartbeat(self, view):
        """Returns the advanced record with a new beat of the entry, which is appended if it is not there."""
        lock, record = self._lock, json.loads(json.dumps(view.record))
        if not (entry := self._own(record["holders"] + record["queue"])):
            record["queue"].append(entry := {"id": self._id, "owner": lock.owner})
            record = charge(record)  # for the entry's removal; _swap charges for this write
        record = advance(record, {**view.expiry, self._id: math.inf})
        ttl_ms = lock.ttl_ms if self._own(record["holders"]) else min(lock.ttl_ms, MAX_WAITER_TTL_MS)
        self._own(record["holders"] + record["queue"]).update(
            ttl_ms=ttl_ms,
            beat=self._beat + 1,
            credit=max(4, 3 + int(lock.ttl / 3 / lock._round_trip)),
            rtt_us=min(int(lock._round_trip * 1e6), 2**32 - 1),
        )
        return record

    def _send(self, view, record):
        """Writes a heartbeat. Whether it was applied shows in this or a later view, by its beat."""
        if entry := self._own(view.record["holders"] + view.record["queue"]):  # forget earlier beats
            self._sent = {beat: at for beat, at in self._sent.items() if beat >= entry["beat"]}
        self._beat += 1
        self._sent[self._beat], self._named = now(), view.revision
        return self._lock._swap(view, record)

    def _wait(self, wait, cancel, changes):
        """Returns a view in which the entry is a holder with a running lease, or None if the caller gives up."""
        lock, view, conflicts, worked = self._lock, None, 0, now()
        while not cancel.is_set():
            try:
                view = view or lock._read()
                holder, queue = self._own(view.record["holders"]), view.record["queue"]
                if holder and now() < self._after(holder, 1 - lock.drift):
                    return view
                record, waiter = self._heartbeat(view), self._own(queue)
                wins = self._own(record["holders"])
                if not wins and not wait:
                    return None
                room = len(record["queue"]) <= MAX_QUEUE and admits_waiter(view)
                if wins or (now() >= self._after(waiter, waiter_interval(view, waiter)) if waiter else room):
                    view, worked = self._send(view, record), now()
                    entry = self._own(view.record["holders"] + view.record["queue"])
                    conflicts = 0 if entry and entry["beat"] == self._beat else conflicts + 1
                    if conflicts > 1 and not entry:
                        round_trip = worked - self._sent[self._beat]
                        cancel.wait(random.uniform(0, min(min(2 ** (conflicts - 1), MAX_QUEUE) * round_trip, lock.ttl)))
                        view = None
                    continue
                if waiter and queue.index(waiter) <= MAX_WATCHERS:
                    lock._watch(changes, lock.poll)
                else:
                    cancel.wait(lock.poll)
                worked = now()
            except redis.RedisError:
                if now() - worked > lock.ttl:
                    raise
                cancel.wait(lock.poll)
            view = None
        return None

    def _hold(self, view):
        self.token = view.record["token"]
        self._end = self._after(self._own(view.record["holders"]), 1 - self._lock.drift)
        threading.Thread(target=self._renew, args=[view], daemon=True).start()
        threading.Thread(target=self._expire, daemon=True).start()
        return self

    def _renew(self, view):
        while self.remaining():
            try:
                view = view or self._lock._read()
                if not (entry := self._own(view.record["holders"])):
                    break
                with self._mutex:
                    if self.remaining():  # a late reply does not revive the lease
                        self._end = max(self._end, self._after(entry, 1 - self._lock.drift))
                self._over.wait(self._after(entry, 1 / 3) - now())
                if self.remaining():
                    view = self._send(view, self._heartbeat(view))
            except redis.RedisError:
                view = None
                self._over.wait(self._lock.poll)
            except BadRecord:
                break
        self._finish(lost=True)

    def _expire(self):
        """Reports the end of the lease even while a renewal hangs. Timers stop during a suspend, hence the limit."""
        while left := self.remaining():
            self._over.wait(min(left, 0.25))
        self._finish(lost=True)

    def _finish(self, lost):
        with self._mutex:
            if self._over.is_set():
                return
            self._lost = lost or not self.remaining()
            self._over.set()
        if lost and self._on_lost:
            self._on_lost()

    def _remove(self):
        """Removes the entry, and makes sure that no write in doubt can bring it back."""
        lock, view, deadline = self._lock, None, now() + self._lock.ttl
        while self._named is not None:
            try:
                view = view or lock._read()
                waiter = self._own(view.record["queue"])
                if waiter and waiter_interval(view, waiter) == math.inf:
                    if now() > deadline:  # the entry has expired
                        return
                    view = None
                    time.sleep(lock.poll)
                elif self._id in view.expiry:
                    view = lock._swap(view, advance(charge(view.record, 25), {**view.expiry, self._id: -math.inf}))
                elif view.revision == self._named:
                    view = lock._swap(view, view.record)
                else:
                    return
            except redis.RedisError:
                if now() > deadline:
                    raise
                view = None
                time.sleep(lock.poll)


def live_holders(view):
    """Returns the holders that have not expired, with 0 for each missing hint."""
    holders = [e for e in view.record["holders"] if now() < view.expiry[e["id"]]]
    return [e | {hint: e.get(hint) or 0 for hint in HINTS} for e in holders]


def admits_waiter(view):
    """Reports whether the holders can afford a new entry (rule 6 of the queue)."""
    return all(e["credit"] not in (1, 2) and e["rtt_us"] / 1000 <= e["ttl_ms"] / 6 for e in live_holders(view))


def waiter_interval(view, waiter):
    """Returns after what part of its ttl a waiter renews, or infinity if it must not write at all (rule 6)."""
    holders = live_holders(view)
    overdue = any(now() - view.seen[e["id"]] > (e["ttl_ms"] - e["delay_ms"]) / 1000 / 3 for e in holders)
    spent = [e for e in holders if e["credit"] == 1]
    if overdue and any(e["rtt_us"] / 1000 > min(e["ttl_ms"] - e["delay_ms"], waiter["ttl_ms"]) / 200 for e in spent):
        return math.inf
    return 2 / 3 if overdue or spent else 1 / 3


def advance(record, expiry):
    """Returns the record without expired entries, and with the waiters whose turn it is as holders."""
    at, token = now(), record["token"]
    holders, queue = ([e for e in record[field] if at < expiry[e["id"]]] for field in ("holders", "queue"))
    mode = record["mode"] if holders else None
    while queue and (not holders or mode == queue[0].get("mode") == "shared"):
        entry = dict(queue.pop(0))
        mode, token = entry.pop("mode", "exclusive"), token if holders else token + 1
        holders.append(entry)
    if token >= 2**64:
        raise BadRecord("the tokens are used up")
    return {**record, "token": token, "mode": mode, "holders": holders, "queue": queue}


def charge(record, percent=0):
    """Returns the record with 1, or that percentage, taken from each holder's credit, down to 1."""

    def charged(e):
        credit = e.get("credit") or 0
        return {**e, "credit": credit - max(1, credit * percent // 100)} if credit > 1 else e

    return {**record, "holders": [charged(e) for e in record["holders"]]}


def parse(value):
    """Decodes and checks a record. The result always has mode, holders and queue."""

    def integer(n, low=0, high=2**64 - 1):
        return type(n) is int and low <= n <= high

    try:
        record = {"mode": None, "holders": [], "queue": [], **json.loads(value)}
        holders, entries = record["holders"], record["holders"] + record["queue"]
        if (
            record.keys() <= {"v", "token", "mode", "holders", "queue", "data", "attributes"}
            and integer(record["v"], 1, 1)
            and integer(record["token"], 1 if holders else 0)
            and record["mode"] in {0: [None], 1: ["exclusive", "shared"]}.get(len(holders), ["shared"])
            and len({e["id"] for e in entries}) == len(entries)
            and all(e.keys() <= {"id", "owner", "ttl_ms", "beat", "expires_ms", "mode", *HINTS} for e in entries)
            and all(integer(e.get(hint) or 0) for e in entries for hint in HINTS)
            and all(integer(e["ttl_ms"], 1, MAX_TTL_MS) and integer(e["beat"]) for e in entries)
            and all("mode" not in e for e in holders)
            and all(e.get("mode", "shared") == "shared" for e in record["queue"])
        ):
            return record
    except (AttributeError, KeyError, TypeError, ValueError):
        pass
    raise BadRecord(f"not a lock record of version 1: {value!r:.200}")


def now():
    """Reads a clock that never goes back and, on Linux, counts during a suspend."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


def draw(length):
    return "".join(random.SystemRandom().choices(string.ascii_uppercase + string.digits, k=length))
