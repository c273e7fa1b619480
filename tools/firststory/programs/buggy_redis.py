"""A Redis lease lock that is correct by default, with a switch for one bug at a time.

    BUG=name EXPOSE=loss,deadline,token,close locksim probe --backend redis --subject 'exec:python3 buggy_redis.py'

EXPOSE says what the adapter shows of the lock: any of loss, deadline, token, close and reenter, or "none".
TIMEOUT replaces the harness's request timeout, in seconds.
It needs only the kit, lockproof.py: it speaks to Redis itself, so that its processes start quickly.
"""

import os
import socket
import threading
import time

import lockproof

BUGS = {
    "release_no_owner": "release is a plain DEL",
    "release_get_del": "release checks the owner and deletes in two requests",
    "release_retry_del": "a release that fails is repeated as a plain DEL",
    "release_keeps_renewing": "renewals are stopped only after a release that succeeded",
    "close_no_owner": "close deletes the keys of all unreleased leases, whoever holds them now",
    "renew_no_owner": "a renewal is a plain PEXPIRE",
    "renew_dead": "the renewal thread dies of a TypeError before its first request",
    "renew_wrong_key": "renewals name a key that does not exist, and their result is ignored",
    "renew_stops_on_error": "the first error ends the renewal thread",
    "renew_third_no_owner": "every third renewal rewrites the key without checking its owner",
    "renew_ten_times": "a limit on retries counts successful renewals too, so they end silently after ten",
    "renew_error_is_success": "a renewal that fails with an error extends the holder's deadline",
    "renew_recreates": "a renewal recreates a key that has expired, and the holder never gives up by itself",
    "renew_ttl_units": "renewals pass milliseconds to EXPIRE",
    "lease_from_reply": "the holder counts its lease from the reply, not from the request",
    "loss_late": "the holder gives up three leases after its last renewal, and ignores refusals until then",
    "loss_never": "the loss callback is never called",
    "acquire_error_is_success": "an acquire that fails with an error counts as granted",
    "acquire_retry_assumes": "an acquire is repeated after an error, and takes an existing key for its own",
    "setnx_then_expire": "acquire sets the key and its expiry in two requests",
    "cancel_leaks": "a wait that is cancelled during its successful request drops the lease, which is renewed",
    "owner_not_unique": "the owner is a counter that starts at 1 in each process",
    "owner_hostname": "the owner is the host's name, which its processes share",
    "owner_per_client": "all leases of a client have the same owner",
    "shared_stop": "the leases of a client share one stop flag, so releasing one stops renewing the others",
    "reenter_after_loss": "a reentrant acquire only counts up, even if the lease was lost (EXPOSE reenter)",
    "token_expires": "the token counter expires after three idle leases, and then starts again at 1",
    "token_second_request": "the token is drawn in a request of its own, after the acquire",
    "two_faults": "after any error the client avoids scripts, and later releases in two requests",
}
# In these, only the renewal thread reports a loss, as in most libraries. The timer would mask the bug.
WITHOUT_TIMER = {
    "renew_no_owner", "renew_dead", "renew_stops_on_error", "renew_third_no_owner", "renew_ten_times",
    "renew_recreates", "shared_stop",
}
BUG = os.environ.get("BUG", "")
EXPOSE = os.environ.get("EXPOSE", "loss,deadline,token,close").split(",")
assert not BUG or BUG in BUGS, f"BUG must be one of {', '.join(BUGS)}"

# These are Lua scripts. KEYS has the lock and its token counter, and ARGV the owner and the lease in milliseconds.
TAKE = (
    "if redis.call('set',KEYS[1],ARGV[1],'nx','px',ARGV[2]) then "
    "local t=redis.call('incr',KEYS[2]) %s return t end return 0"
)
IF_MINE = "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call(%s) end return 0"
RENEW = IF_MINE % "'pexpire',KEYS[1],ARGV[2]"
DELETE = IF_MINE % "'del',KEYS[1]"
EXPIRE_AND_COUNT = "redis.call('pexpire',KEYS[1],ARGV[2]) " + IF_MINE % "'incr',KEYS[2]"
RECREATE = "if redis.call('set',KEYS[1],ARGV[1],'nx','px',ARGV[2]) then return 1 end " + RENEW


class Redis:
    """A pool of connections with a timeout and no retries. Every failure is an OSError."""

    def __init__(self, host, port, timeout):
        self.address = (host, port)
        self.timeout = timeout
        self.idle = []
        self.has_failed = False

    def __call__(self, *words):
        try:
            stream = self.idle.pop()
        except IndexError:
            with socket.create_connection(self.address, self.timeout) as connection:
                stream = connection.makefile("rwb", buffering=0)
        words = [str(word) for word in words]
        try:
            stream.write((f"*{len(words)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in words)).encode())
            reply = self.read(stream)
        except OSError:
            self.has_failed = True
            stream.close()
            raise
        self.idle.append(stream)
        return reply

    def read(self, stream):
        line = stream.readline().decode().strip()
        kind, rest = line[:1], line[1:]
        if kind in ("", "-"):
            raise OSError(rest or "connection closed")
        if kind == "$":
            return None if rest == "-1" else stream.readline().decode().strip()
        if kind == "*":
            return [self.read(stream) for _ in range(int(rest))]
        return int(rest) if kind == ":" else rest


class Lease:
    """One grant. One thread renews it, and another tells the holder when its time is up."""

    def __init__(self, client, key, owner, token, sent, on_lost):
        self.client = client
        self.redis = client.redis
        self.env = client.env
        self.key = key
        self.owner = owner
        self.token = token
        self.on_lost = on_lost
        self.depth = 1
        self.lost = False
        self.stop = threading.Event()
        self.extend(sent)
        for target in self.renew_until_stopped, self.watch:
            threading.Thread(target=target, daemon=True).start()

    def extend(self, sent):
        start = time.monotonic() if BUG == "lease_from_reply" else sent
        self.until = start + self.env.ttl * (1 - self.env.max_clock_drift) - 0.002

    def remaining(self):
        return self.until - time.monotonic()

    def lose(self):
        self.lost = True
        self.stop.set()
        if BUG != "loss_never":
            self.on_lost()

    def watch(self):
        """Reports the loss of the lease shortly before its time is up."""
        if BUG in WITHOUT_TIMER:
            return
        grace = 2 * self.env.ttl if BUG == "loss_late" else 0
        while not self.stop.wait(max(0, self.remaining() + grace - 0.02)):
            if self.remaining() + grace <= 0.02:
                self.lose()

    def renew(self, count):
        """Sends the renewal with the given number, and returns whether it succeeded."""
        key = self.key
        owner = self.owner
        ms = self.env.ttl_ms
        if BUG == "renew_no_owner":
            return self.redis("PEXPIRE", key, ms)
        if BUG == "renew_third_no_owner" and count % 3 == 0:
            return self.redis("SET", key, owner, "XX", "PX", ms)
        if BUG == "renew_wrong_key":
            return self.redis("EVAL", RENEW, 1, "lock:" + key, owner, ms) or True
        script = {"renew_recreates": RECREATE, "renew_ttl_units": RENEW.replace("pexpire", "expire")}.get(BUG, RENEW)
        return self.redis("EVAL", script, 1, key, owner, ms)

    def renew_until_stopped(self):
        count = 0
        pause = self.env.renew_every
        while not self.stop.wait(pause):
            count += 1
            sent = time.monotonic()
            pause = self.env.renew_every
            if BUG == "renew_dead" or BUG == "renew_ten_times" and count > 10:
                return
            if BUG == "shared_stop" and self.client.stopped:
                return
            try:
                if self.renew(count):
                    self.extend(sent)
                elif BUG != "loss_late" and not self.stop.is_set():
                    self.lose()
            except OSError:
                if BUG == "renew_stops_on_error":
                    return
                if BUG == "renew_error_is_success":
                    self.extend(sent)
                pause = self.env.poll_every

    def release(self):
        """Returns whether the lease was still held."""
        self.client.stopped = True
        if BUG != "release_keeps_renewing":
            self.stop.set()
        if BUG == "release_no_owner":
            return self.redis("DEL", self.key)
        if BUG == "release_get_del" or BUG == "two_faults" and self.redis.has_failed:
            return self.redis("GET", self.key) == self.owner and self.redis("DEL", self.key)
        try:
            held = self.redis("EVAL", DELETE, 1, self.key, self.owner)
        except OSError:
            if BUG != "release_retry_del":
                raise
            held = self.redis("DEL", self.key)
        self.stop.set()
        return held


class Lock(lockproof.Adapter):
    name = "buggy_redis " + (BUG or "correct")
    loss_callback = "loss" in EXPOSE
    # Without a deadline, even the correct lock has two holders in a partition, which only a declaration allows.
    lease = None if "deadline" in EXPOSE else "renewed"

    def connect(self):
        self.redis = Redis(self.env.host, self.env.port, float(os.environ.get("TIMEOUT", self.env.request_timeout)))
        self.leases = set()
        self.id = os.urandom(8).hex()
        self.attempts = {}
        self.stopped = False

    def new_owner(self, key):
        self.attempts[key] = self.attempts.get(key, 0) + 1
        if BUG == "owner_not_unique":
            return f"lease-{self.attempts[key]}"
        if BUG == "owner_hostname":
            return socket.gethostname()
        if BUG == "owner_per_client":
            return self.id
        return os.urandom(8).hex()

    def take(self, key, owner):
        """Returns the token, or 0 if the lock is held."""
        counter = key + ":token"
        ms = self.env.ttl_ms
        if BUG == "setnx_then_expire":
            return self.redis("SETNX", key, owner) and self.redis("EVAL", EXPIRE_AND_COUNT, 2, key, counter, owner, ms)
        if BUG == "token_second_request":
            return self.redis("SET", key, owner, "NX", "PX", ms) and self.redis("INCR", counter)
        script = TAKE % ("redis.call('pexpire',KEYS[2],3*ARGV[2])" if BUG == "token_expires" else "")
        try:
            return self.redis("EVAL", script, 2, key, counter, owner, ms)
        except OSError:
            if BUG == "acquire_error_is_success":
                return 1
            if BUG == "acquire_retry_assumes":
                return self.redis("EVAL", script, 2, key, counter, owner, ms) or int(self.redis("GET", counter))
            raise

    def try_acquire(self, call):
        owner = self.new_owner(call.key)
        sent = time.monotonic()
        token = self.take(call.key, owner)
        if not token:
            return None
        self.stopped = False
        lease = Lease(self, call.key, owner, token, sent, call.lost if self.loss_callback else lambda: None)
        if BUG == "cancel_leaks" and call.cancelled.is_set():
            raise InterruptedError("cancelled")
        self.leases.add(lease)
        return lease

    def release(self, lease):
        if lease.depth > 1:
            lease.depth -= 1
            return
        held = lease.release()
        self.leases.discard(lease)
        if not held:
            raise lockproof.Lost()

    def promises(self):
        return {"tokens": "token" in EXPOSE}

    if "deadline" in EXPOSE:
        def remaining(self, lease):
            return lease.remaining()

    if "token" in EXPOSE:
        def token(self, lease):
            return lease.token

    if "reenter" in EXPOSE:
        def reenter(self, lease, call):
            if BUG != "reenter_after_loss" and (lease.lost or lease.remaining() <= 0):
                raise lockproof.Lost()
            lease.depth += 1
            return lease

    if "close" in EXPOSE:
        def close(self):
            for lease in list(self.leases):
                lease.stop.set()
                if BUG == "close_no_owner":
                    self.redis("DEL", lease.key)
                else:
                    lease.release()


if __name__ == "__main__":
    Lock().run()
