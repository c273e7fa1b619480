#!/bin/sh
# turns.sh N: prints a race in which A takes the lock N times, and B is refused each time.
echo "version 1"
for _ in $(seq "$1"); do
	printf 'A acquire\nB try -> refused\nA release\n'
done
