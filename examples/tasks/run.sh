#!/bin/sh
# Probes one of the task queues in this directory. Further arguments go to locksim probe, and override these:
#
#   examples/tasks/run.sh celery --ttl 10s
#
# It installs pinned versions into the user's cache. locksim must be in PATH. Each program's header explains its --ttl.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/lockproof/tasks
name=${1:?name a queue: celery, celery-defaults, rq, dramatiq, huey, arq, bullmq, asynq, procrastinate, pg-boss, graphile-worker, river or db-scheduler}
shift
src=$here/$name
dir=$cache/$name

# if_changed FILE COMMAND...: runs the command, unless it has succeeded for this version of the file.
if_changed() {
	file=$1
	shift
	cmp -s "$src/$file" "$dir/$file.done" && return
	"$@" >&2
	cp "$src/$file" "$dir/$file.done"
}

from_pypi() {
	[ -x "$dir/bin/pip" ] || python3 -m venv "$dir"
	if_changed requirements.txt "$dir/bin/pip" install --quiet --disable-pip-version-check --requirement "$src/requirements.txt"
	export PATH="$dir/bin:$PATH" PYTHONPATH="$src" PYTHONDONTWRITEBYTECODE=1
	unset PYTHONUNBUFFERED # with it, print writes a line in two parts
}

from_npm() {
	mkdir -p "$dir"
	if_changed tasks.mjs cp "$src/tasks.mjs" "$dir"
	cp "$src/package.json" "$dir"
	if_changed package.json npm install --prefix "$dir" --loglevel error --ignore-scripts --no-audit --no-fund
}

from_go() {
	go build -C "$src" -buildvcs=false -o "$dir/$name" .
	PATH=$dir:$PATH
}

from_maven() {
	mkdir -p "$dir"
	if_changed pom.xml mvn --quiet --batch-mode --file "$src/pom.xml" dependency:build-classpath -Dmdep.outputFile="$dir/classpath"
	CLASSPATH=$dir:$(cat "$dir/classpath")
	export CLASSPATH
	if_changed Main.java javac -d "$dir" "$src/Main.java"
}

# probe BACKEND DELIVERY ARGUMENT...: the patterns are ignored for a worker whose tasks call LOCKPROOF_WORK.
probe() {
	backend=$1 delivery=$2
	shift 2
	exec locksim probe --backend "$backend" --delivery "$delivery" --task '^begin (\S+)' --done '^end (\S+)' "$@"
}

script="node '$dir/tasks.mjs'"
case $name in
celery)
	from_pypi
	probe redis at-least-once --ttl 6s --load 'python3 -m tasks' "$@" -- \
		celery --quiet --app tasks worker --hostname '{name}' --concurrency 1 --without-mingle --without-gossip --without-heartbeat
	;;
celery-defaults)
	from_pypi
	probe redis at-least-once --fast-forward --ttl 62m --load 'python3 -m tasks' "$@" -- \
		celery --quiet --app tasks worker --hostname '{name}' --concurrency 1 --without-mingle --without-gossip --without-heartbeat
	;;
rq)
	from_pypi
	# An idle worker wakes for maintenance after --worker-ttl less 15 s.
	probe redis at-least-once --ttl 75s --load 'python3 -m tasks' "$@" -- \
		rq worker --quiet --url '{url}' --worker-ttl 16 --job-monitoring-interval 1 --maintenance-interval 5
	;;
dramatiq)
	from_pypi
	probe redis at-least-once --ttl 5s --load 'python3 -m tasks' "$@" -- dramatiq tasks --processes 1 --threads 1
	;;
huey)
	from_pypi
	probe redis at-most-once --load 'python3 -m tasks' "$@" -- huey_consumer tasks.huey --quiet --no-periodic --max-delay 1
	;;
arq)
	from_pypi
	probe redis at-least-once --ttl 13s --load 'python3 -m tasks' "$@" -- arq tasks.Settings
	;;
bullmq)
	from_npm
	probe redis at-least-once --ttl 5s --load "$script load" "$@" -- node "$dir/tasks.mjs" work
	;;
asynq)
	from_go
	probe redis at-least-once --ttl 125s --load 'asynq load' "$@" -- asynq work
	;;
procrastinate)
	from_pypi
	probe postgres at-least-once --ttl 6s --setup 'procrastinate --app tasks.app schema --apply' \
		--load 'python3 -c "import tasks; tasks.load()"' "$@" -- procrastinate --app tasks.app worker
	;;
pg-boss)
	from_npm
	probe postgres at-least-once --ttl 5s --setup "$script setup" --load "$script load" "$@" -- node "$dir/tasks.mjs" work
	;;
graphile-worker)
	from_npm
	probe postgres at-most-once --setup "$script setup" --load "$script load" "$@" -- node "$dir/tasks.mjs" work
	;;
river)
	from_go
	probe postgres at-least-once --ttl 60s --setup 'river setup' --load 'river load' "$@" -- river work
	;;
db-scheduler)
	from_maven
	probe postgres at-least-once --ttl 4s --setup 'java Main setup' --load 'java Main load' "$@" -- \
		java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC Main work
	;;
*)
	echo "unknown queue $name; see $here" >&2
	exit 3
	;;
esac
