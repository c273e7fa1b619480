#!/bin/sh
# Probes one of the applications in README.md. Further arguments go to locksim probe:
#
#   examples/singleton/run.sh etcdctl --only leader/0/partition
#
# It installs pinned versions into the user's cache, from conda-forge and PyPI. locksim and lockrun must be in PATH.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/lockproof
name=${1:?name an application: etcdctl, consul, lockrun, redbeat, election, kube-scheduler, kube-controller-manager, controller or yoyo}
shift

# from_conda BACKEND PACKAGE VERSION: adds the programs that come with a server to PATH.
from_conda() {
	locksim doctor --install "$1" >/dev/null
	prefix=$cache/$1-$3
	# doctor installs nothing if the server is in PATH, where it may be another version.
	if [ ! -d "$prefix" ]; then
		if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
			echo "installing $2 $3 needs micromamba, mamba or conda" >&2
			exit 3
		fi
		rm -rf "$prefix.part" # of an installation that was interrupted
		"$conda" create --yes --quiet --prefix "$prefix.part" --override-channels --channel conda-forge "$2=$3" >&2 || exit 3
		mv "$prefix.part" "$prefix"
	fi
	PATH=$prefix/bin:$PATH
}

from_pypi() {
	[ -d "$cache/singleton" ] || python3 -m venv "$cache/singleton"
	"$cache/singleton/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
	PATH=$cache/singleton/bin:$PATH
}

case $name in
etcdctl)
	from_conda etcd etcd 3.4.16
	exec locksim probe "$@" --backend etcd --work '^tick' -- etcdctl lock --ttl 3 '{lock}' "$here/job.sh"
	;;
consul)
	from_conda consul consul 1.7.3
	# Consul's manual warns that a shell in between may not pass a signal on to the job.
	exec locksim probe "$@" --backend consul --work '^tick' -- consul lock -shell=false '{lock}' "$here/job.sh"
	;;
lockrun)
	exec locksim probe "$@" --backend redis --ttl 3s --work '^tick' -- lockrun --backend redis --lock '{lock}' --ttl 3s -- "$here/job.sh"
	;;
redbeat)
	from_pypi
	export PYTHONPATH="$here"
	exec locksim probe "$@" --backend redis --work 'Sending due task' -- celery --app beat beat --scheduler redbeat.RedBeatScheduler --loglevel info
	;;
election)
	go build -C "$here" -o "$cache/election" .
	exec locksim probe "$@" --backend redis --ttl 3s --work '^tick' -- "$cache/election"
	;;
kube-scheduler)
	from_conda kubernetes kubernetes-server 1.34.3
	exec locksim probe "$@" --backend kubernetes --setup "'$here/create.py' node" --load "'$here/create.py' pods" -- \
		kube-scheduler --kubeconfig '{kubeconfig}' --secure-port 0
	;;
kube-controller-manager)
	from_conda kubernetes kubernetes-server 1.34.3
	exec locksim probe "$@" --backend kubernetes --load "'$here/create.py' replicasets" -- \
		kube-controller-manager --kubeconfig '{kubeconfig}' --secure-port 0 --controllers replicaset
	;;
controller)
	from_conda kubernetes kubernetes-server 1.34.3
	from_pypi
	exec locksim probe "$@" --backend kubernetes -- python3 "$here/controller.py"
	;;
yoyo)
	from_pypi
	exec locksim probe "$@" --backend postgres --task 'pg_sleep' -- yoyo apply --batch --no-config-file --database '{url}' "$here/migrations"
	;;
*)
	echo "unknown application $name; see $here/README.md" >&2
	exit 3
	;;
esac
