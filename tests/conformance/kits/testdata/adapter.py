"""The toy adapter in Python. toy_test.go describes it."""

import lockproof

import os
import socket
import sys
import threading
import time

calls = {}


class Plain(lockproof.Adapter):
    name = "toy"

    def ask(self, hook, subject="-", call=None):
        with socket.create_connection((self.env.host, self.env.port)) as connection:
            stream = connection.makefile("rw")
            print(hook, subject, threading.get_native_id(), file=stream, flush=True)
            while True:
                order, _, argument = stream.readline().strip().partition(" ")
                if order == "return":
                    return argument
                if order == "held":
                    return None
                if order == "lost":
                    raise lockproof.Lost()
                if order == "fail":
                    raise OSError(argument)
                print(self.obey(order, argument, call) or "done", file=stream, flush=True)

    def obey(self, order, argument, call):
        e = self.env
        if order == "keep":
            calls[argument] = call
        elif order == "count":
            return str(len(calls))
        elif order == "caller":
            return call.caller
        elif order == "lose":
            calls[argument].lost("a reason")
        elif order == "valid-for":
            call.valid_for(e.ttl)
        elif order == "valid-since":
            call.valid_for(e.ttl, since=time.monotonic())
        elif order == "await-cancel":
            woken = threading.Event()
            call.on_cancel(woken.set)
            woken.wait()
        elif order == "cancelled":
            return str(call.cancelled.is_set()).lower()
        elif order == "misbehave":
            print("noise", flush=True)
            os.write(1, b"noise\n")
        elif order == "tell":
            words = [call.name, call.shared, call.renew, e.ttl_ms, e.client, *e.addresses[1:], e.directory]
            return " ".join([*(str(w).lower() for w in words), e.password])
        return None

    def connect(self):
        self.ask("connect")

    def try_acquire(self, call):
        return self.ask("try", call.key, call)

    def release(self, lock):
        self.ask("release", lock, calls.get(lock))


class Full(Plain):
    loss_callback = shared = shared_by_threads = needs_expiry = True
    max_clock_skew = 0.25
    permits, lease, read_in_write = 3, "renewed", False

    def acquire(self, call):
        return self.ask("acquire", call.key, call)

    def token(self, lock):
        return 2**53 + 1

    def reenter(self, lock, call):
        return self.ask("reenter", lock, call)

    def downgrade(self, lock, call):
        return self.ask("downgrade", lock, call)

    def close(self):
        self.ask("close")

    def disconnect(self):
        self.ask("disconnect")

    def promises(self):
        return {"shortest_lease": f"{self.env.ttl_ms}ms", "tokens": True}


class Asking(Plain):
    many_clients, shared, reenter = False, True, Full.reenter

    def is_valid(self, lock):
        return self.ask("valid", lock) is not None

    def remaining(self, lock):
        return 7


{"plain": Plain, "full": Full, "asking": Asking}[sys.argv[1]]().run()
