#!/bin/sh
# Runs the indexer on one host at a time: service.sh LOCK
#
# lockrun waits for the lock, renews it, and ends the command with all its children before the lease can expire, even
# if lockrun itself is killed. Both steps run inside one command, and so under one hold of the lock. They start nothing
# that lockrun cannot reach. The service manager restarts this script when it exits.
set -eu
cd "$(dirname "$0")"

exec lockrun --backend redis --lock "$1" --ttl 3s -- sh -c 'sh indexer.sh recover && exec sh indexer.sh follow'
