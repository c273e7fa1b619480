#!/bin/sh
# A job that must not run twice at once. Each line is a unit of its work.
while :; do
	echo tick
	sleep 0.1
done
