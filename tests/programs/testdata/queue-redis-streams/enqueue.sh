#!/bin/sh
# Submits an order twice a second, and prints the ID of each that Redis has accepted.
set -eu

while :; do
	id=order-$(date +%s%N)
	redis-cli -e -h "$REDIS_HOST" -p "$REDIS_PORT" XADD orders '*' order "$id" >/dev/null
	echo "$id"
	sleep 0.5
done
