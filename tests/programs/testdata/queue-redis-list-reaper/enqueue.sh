#!/bin/sh
# Submits a mail twice a second, and prints the ID of each that Redis has accepted.
set -eu

while :; do
	id=mail-$(date +%s%N)
	redis-cli -e -h "$REDIS_HOST" -p "$REDIS_PORT" LPUSH mail:queue "$id" >/dev/null
	echo "$id"
	sleep 0.5
done
