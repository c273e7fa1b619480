#!/bin/sh
# Measures everything in results/lockbench and scale.json again, and puts the figures into the
# documents. Under 40 minutes on two cores that do nothing else:
#
#	results/make.sh                     all of it
#	results/make.sh acquire-nats tune-nats
#
# Nothing is replaced before all that was asked for is measured. Servers come
# from `go run ./cmd/locksim servers get`; what needs one that is missing is left
# out and named at the end, with exit code 2.
set -eu
cd "$(dirname "$0")/.."

all="acquire-nats crowd-nats held-reference acquire-memory acquire-file acquire-dynamodb acquire-kubernetes failover-nats failover-crash killed-job tune-nats tune-seeds peers peers-etcd scale"
[ $# -gt 0 ] || set -- $all

# What is built before anything changes is stamped with the commit alone.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 2' HUP INT TERM
[ "$*" = scale ] || go build -o "$work/" ./cmd/lockbench
lockbench=$work/lockbench

# measure NAME ARGUMENTS: the result in a folder, without the forms of it that
# `lockbench show` makes again.
measure() {
	name=$1
	shift
	"$lockbench" "$@" --out "$work/new/$name" >"$work/$name.log" 2>&1 || return
	rm -f "$work/new/$name/result.csv" "$work/new/$name/result.bench" "$work/new/$name/report.html"
}

# seeds: the advice of lockbench tune for ten seeds, one line each.
seeds() {
	mkdir -p "$work/new/tune-seeds"
	echo "lockbench tune --backend sim --seed N" >"$work/new/tune-seeds/advice.txt"
	for seed in 1 2 3 4 5 6 7 8 9 10; do
		"$lockbench" tune --backend sim --seed $seed >"$work/seed.txt" 2>"$work/tune-seeds.log" || return
		echo "seed $seed: $(tail -n 1 "$work/seed.txt")" >>"$work/new/tune-seeds/advice.txt"
	done
}

# killed_job: from SIGKILL of a job under lockrun to the next grant.
killed_job() {
	go test ./cmd/lockrun -run '^$' -bench KilledJob -benchtime 100x >"$work/killed-job.log" 2>&1 || return
	mkdir -p "$work/new/killed-job"
	cp "$work/killed-job.log" "$work/new/killed-job/benchmark.txt"
}

make_one() {
	case $1 in
	acquire-nats) measure "$1" acquire --backend nats --clients 2,8,64 ;;
	crowd-nats) measure "$1" acquire --backend nats --clients 512 --locks 1 --rate none --duration 30s ;;
	held-reference) measure "$1" acquire --backend nats --lock reference --clients none --held 10000 ;;
	acquire-*) measure "$1" acquire --backend "${1#acquire-}" ;;
	failover-nats) measure "$1" failover --backend nats ;;
	failover-crash) measure "$1" failover --backend nats --failures crash --trials 400 --healthy 0s ;;
	tune-nats) measure "$1" tune --backend nats --ttl 2s,5s,10s,20s,30s --live 2 --live-trials 40 ;;
	tune-seeds) seeds ;;
	killed-job) killed_job ;;
	peers) measure "$1" peers --rounds 9 ;;
	peers-etcd) measure "$1" peers --rounds 15 --servers etcd --clients 8,64 ;;
	scale) go run -tags lite ./tools/scale -out "$work/scale.json" >"$work/$1.log" 2>&1 ;;
	*) echo "there is no $1; there are $all" >&2; exit 3 ;;
	esac
}

missing=
for name in "$@"; do
	begun=$(date +%s)
	if make_one "$name"; then
		echo "$name: $(($(date +%s) - begun)) s"
	else
		echo "$name: not made: $(tail -n 1 "$work/$name.log")"
		missing="$missing $name"
		rm -rf "$work/new/$name"
	fi
done
for made in "$work"/new/*; do
	[ -d "$made" ] || continue
	rm -rf "results/lockbench/${made##*/}"
	cp -R "$made" results/lockbench/
done
[ ! -f "$work/scale.json" ] || cp "$work/scale.json" results/
go test ./tools/figures -run TestDocumentsMatchResults -update
if [ -n "$missing" ]; then
	echo "not made:$missing" >&2
	exit 2
fi
