"""leased.py SECONDS: a correct leader on Redis, with a lease of that length."""

import os
import socket
import sys
import time

# Take the lease if it is free, or renew it if it is ours.
TAKE = "return (redis.call('get', 'lock') or ARGV[1]) == ARGV[1] and redis.call('set', 'lock', ARGV[1], 'ex', ARGV[2])"
ttl = int(sys.argv[1])
name = os.urandom(8).hex()


def take() -> bool:
    words = ["EVAL", TAKE, "0", name, str(ttl)]
    request = f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    with socket.create_connection((os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"])), ttl / 10) as connection:
        connection.sendall(request.encode())
        return connection.recv(100).startswith(b"+OK")


while True:
    asked = time.monotonic()
    if take() and time.monotonic() - asked < ttl / 2:
        os.write(1, b"tick\n")
    time.sleep(ttl / 10)
