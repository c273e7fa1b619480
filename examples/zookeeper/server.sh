#!/usr/bin/env bash
# Usage: server.sh [PORT]
#
# Runs a throwaway ZooKeeper on 127.0.0.1, on PORT or a free port. Once it serves requests, the
# script prints one line, the value for locksim's --backend. On SIGINT or SIGTERM it stops the server
# and deletes its data.
#
# It needs Debian's package zookeeper (not zookeeperd, which is the system service), or
# ZOOKEEPER_HOME set to an unpacked Apache release.
set -euo pipefail

fail() {
	echo "server.sh: $*" >&2
	exit 1
}

classpath=/usr/share/java/zookeeper.jar
if [[ -n ${ZOOKEEPER_HOME:-} ]]; then
	classpath="$ZOOKEEPER_HOME/lib/*"
elif [[ ! -e $classpath ]]; then
	fail "ZooKeeper is not installed: apt-get install zookeeper, or set ZOOKEEPER_HOME"
fi

listening() { (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; }

serving() (
	exec 3<>"/dev/tcp/127.0.0.1/$port" && echo isro >&3 && read -r -t 2 -n 2 answer <&3 && [[ $answer == rw ]]
) 2>/dev/null

port=${1:-}
if [[ -z $port ]]; then
	# ZooKeeper cannot pick a port. These are below the range that the kernel gives to clients.
	while port=$((20000 + RANDOM % 12000)) && listening; do :; done
elif [[ ! $port =~ ^[1-9][0-9]{0,4}$ ]] || ((port > 65535)); then
	fail "the port is $port; it must be a number from 1 to 65535"
elif listening; then
	fail "port $port is in use"
fi

dir=$(mktemp -d)
server=
cleanup() {
	if [[ -n $server ]]; then
		kill -KILL "$server" 2>/dev/null || true
		wait "$server" 2>/dev/null || true
	fi
	rm -rf "$dir"
}
trap cleanup EXIT
trap 'exit 0' INT TERM HUP

cat >"$dir/zoo.cfg" <<CONFIG
dataDir=$dir
clientPortAddress=127.0.0.1
clientPort=$port
# A session lasts at least two ticks and expires on a tick. The default tick would make a ttl of 1 s last 6 s.
tickTime=100
maxSessionTimeout=600000
# All clients connect from this host.
maxClientCnxns=0
# The data is thrown away, and a slow disk would expire sessions.
forceSync=no
admin.enableServer=false
4lw.commands.whitelist=isro
CONFIG

java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp "$classpath" \
	org.apache.zookeeper.server.ZooKeeperServerMain "$dir/zoo.cfg" >"$dir/log" 2>&1 &
server=$!

until serving; do
	kill -0 "$server" 2>/dev/null || fail "ZooKeeper did not start: $(cat "$dir/log")"
	sleep 0.2
done
echo "tcp://127.0.0.1:$port"
wait "$server" || fail "ZooKeeper exited: $(cat "$dir/log")"
