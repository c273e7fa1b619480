#!/bin/sh
# Submits an image twice a second, and prints the ID of each that Redis has accepted.
set -eu

while :; do
	id=image-$(date +%s%N)
	redis-cli -e -h "$REDIS_HOST" -p "$REDIS_PORT" ZADD thumbnails 0 "$id" >/dev/null
	echo "$id"
	sleep 0.5
done
