#!/bin/sh
# Backfills the statistics of four regions once. Run it under lockrun.
#
# lockrun starts the script when it has the lock, and ends the script and its
# children before anybody else can get it. The script reads its checkpoint under
# the lock, and records each region when that is complete, so a successor repeats
# at most the region that was interrupted. The checkpoint is a set, which a late
# write cannot move back. If Redis gives no clear answer, the script fails.
set -eu

checkpoint=backfill:finished

redis() {
	timeout 2 redis-cli -e -h "$REDIS_HOST" -p "$REDIS_PORT" "$@"
}

backfill() {
	echo "backfill of $1 begins"
	sleep 0.25
	echo "backfill of $1 ends"
}

finished=$(redis SMEMBERS "$checkpoint")

for region in africa america asia europe; do
	case $finished in
	*"$region"*)
		echo "skipping $region"
		;;
	*)
		backfill "$region"
		redis SADD "$checkpoint" "$region" >/dev/null
		;;
	esac
done

echo "all regions are complete"
