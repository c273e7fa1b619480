#!/bin/sh
# Measures results/headline.md and results/lockbench again. It takes about an hour on two cores that
# do nothing else:
#
#	results/make.sh                     all of it
#	results/make.sh headline            the headline table
#	results/make.sh tune-redisson peers-etcd
#
# Nothing is replaced before all that was asked for is measured. Servers come from
# `go run ./cmd/locksim doctor --install`, and Redisson needs a JDK and Maven. What cannot be
# measured is left out and named at the end, with exit code 2.
set -eu
cd "$(dirname "$0")/.."
root=$PWD

all="headline tune-client-go tune-redisson tune-dynamodb acquire-nats acquire-dynamodb acquire-kubernetes acquire-latency
failover-nats failover-latency peers-nats peers-redis peers-etcd peers-postgres peers-kubernetes killed-job"
[ $# -gt 0 ] || set -- $all

# What is built before anything changes is stamped with the commit alone.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 2' HUP INT TERM
go build -o "$work/" ./cmd/lockbench ./cmd/locksim ./cmd/lockproof-full

# reported COMMAND...: exit code 1 is a result too, such as a violation.
reported() { "$@" || [ $? -eq 1 ]; }

# measure ARGUMENTS: a result of lockbench, without the form that only benchstat reads.
measure() {
	out=$work/new/lockbench/$name
	reported "$work/lockbench" "$@" --out "$out" && rm "$out/result.bench"
}

# headline: the output of the README's command, and the samples of each row.
headline() {
	command="locksim run --backend nats,dynamodb,kubernetes"
	(cd "$work" && reported ./$command >table) || return 1
	mkdir -p "$work/new/headline"
	cat >"$work/new/headline.md" <<END
# The reference lock on three stores, under faults

This is the output of \`$command\` on $(date +%F), at commit $(git rev-parse --short=8 HEAD).
It took $(($(date +%s) - begun)) s on $(nproc) cores ($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1)), which the clients and the server share. \`results/make.sh headline\` writes this page.
[recompute.py](recompute.py) computes every figure again from the samples below, and uses none of Lockproof's code.

\`\`\`text
$(cat "$work/table")
\`\`\`
END
	for store in nats dynamodb kubernetes; do
		for faults in "clock skew" partitions latency; do
			row=$store-$(echo "$faults" | tr ' ' -)
			mkdir "$work/new/headline/$row" &&
				cp "$work"/runs/*/"$row"/samples.csv "$work"/runs/*/"$row"/*.svg "$work/new/headline/$row" || return 1
			cat >>"$work/new/headline.md" <<END

## $store $faults

<img src="headline/$row/acquire.svg" alt="The acquires" width="360"> <img src="headline/$row/failover.svg" alt="The failovers" width="360">

[All samples](headline/$row/samples.csv)
END
		done
	done
}

# redisson: tunes the adapter in adapters/libraries, with the flags that keep a dozen JVMs small.
redisson() (
	mkdir "$work/redisson" && cd "$work/redisson" &&
		cp "$root"/adapters/libraries/redisson/* "$root/adapters/java/Lockproof.java" . &&
		mvn --batch-mode --quiet --strict-checksums -DoutputDirectory=lib org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies &&
		javac -proc:none -cp 'lib/*' Adapter.java Lockproof.java &&
		measure tune --backend redis --subject 'exec:java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx64m -cp .:lib/* Adapter' $needs
)

# client_go ARGUMENTS: measures on Kubernetes, in a directory that has the adapter client-go/adapter.
client_go() (
	cd "$work" && { [ -d client-go ] || ./locksim init go client-go; } &&
		cp "$root/adapters/libraries/client-go/main.go" client-go &&
		go -C client-go get k8s.io/client-go@v0.38.0 &&
		go -C client-go build -mod=mod -o adapter main.go &&
		measure "$@" --backend kubernetes
)

# killed_job: from SIGKILL of a job under lockrun to the next grant.
killed_job() {
	mkdir -p "$work/new/lockbench/killed-job" &&
		go test -tags sdk ./cmd/lockrun -run '^$' -bench KilledJob -benchtime 100x >"$work/new/lockbench/killed-job/benchmark.txt"
}

needs="--max-failover 15s --survive 5s"

make_one() {
	case $name in
	headline) headline ;;
	tune-client-go) client_go tune --subject exec:client-go/adapter $needs ;;
	tune-redisson) redisson ;;
	tune-dynamodb) measure tune --backend dynamodb $needs ;;
	acquire-latency) measure acquire --cases uncontended,reacquire,hand-off --latency 0,5ms,20ms,50ms ;;
	acquire-nats) measure acquire --clients 2,8,64 ;;
	acquire-*) measure acquire --backend "${name#acquire-}" ;;
	failover-nats) measure failover --failures crash,partition,partition-replies,pause ;;
	failover-latency) measure failover --failures crash --latency 0,50ms,150ms ;;
	peers-kubernetes) client_go peers --subject 'exec:client-go/adapter --defaults' ;;
	peers-*) measure peers --backend "${name#peers-}" ;;
	killed-job) killed_job ;;
	*) echo "there is no $name; there are $(echo $all)" && return 3 ;;
	esac
}

missing=
for name in "$@"; do
	begun=$(date +%s)
	if make_one >"$work/log" 2>&1; then
		echo "$name: $(($(date +%s) - begun)) s"
	else
		echo "$name: not made:" && tail "$work/log"
		missing="$missing $name"
		rm -rf "${work:?}/new/lockbench/$name" "${work:?}/new/$name" "${work:?}/new/$name.md"
	fi
done
for made in "$work"/new/headline* "$work"/new/lockbench/*; do
	[ -e "$made" ] || continue
	to=results/${made#"$work"/new/}
	rm -rf "$to"
	cp -R "$made" "$to"
done
go test ./tools/figures -update
if [ -n "$missing" ]; then
	echo "not made:$missing" >&2
	exit 2
fi
