#!/bin/sh
# The indexer knows nothing of the lock: indexer.sh recover|follow
set -eu

recover() {
	echo "discarding the last leader's unfinished segment"
}

follow() {
	trap 'echo "stopping after $segment segments"; exit 0' TERM INT
	while :; do
		segment=$((segment + 1))
		echo "index segment $segment"
		# A trap interrupts wait, but not a command in the foreground.
		sleep 0.2 &
		wait $!
	done
}

segment=0
case ${1-} in
recover | follow) "$1" ;;
*)
	echo "usage: $0 recover|follow" >&2
	exit 2
	;;
esac
