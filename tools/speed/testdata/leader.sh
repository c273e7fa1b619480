#!/bin/sh
# leader.sh DIR MB: a correct singleton that logs MB megabytes once it has the lock in DIR, and then works.
exec 9>"$1/lock"
flock 9
yes "$(printf 'log %095d' 0)" | head -c "$2"000000
while echo working; do
	sleep 0.1 9>&-
done
