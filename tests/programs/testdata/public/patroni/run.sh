# Usage: run.sh NAME DIRECTORY CONSUL_ADDRESS API_PORT POSTGRES_PORT
export PATRONI_NAME="$1" PATRONI_POSTGRESQL_DATA_DIR="$2/data" PATRONI_POSTGRESQL_PGPASS="$2/pgpass"
export PATRONI_CONSUL_HOST="$3"
export PATRONI_RESTAPI_LISTEN="127.0.0.1:$4" PATRONI_RESTAPI_CONNECT_ADDRESS="127.0.0.1:$4"
export PATRONI_POSTGRESQL_LISTEN="127.0.0.1:$5" PATRONI_POSTGRESQL_CONNECT_ADDRESS="127.0.0.1:$5"
export PATRONI_POSTGRESQL_BIN_DIR="$(pg_config --bindir)"

# PostgreSQL refuses to run as root.
[ "$(id -u)" = 0 ] && exec unshare --map-user=nobody venv/bin/patroni patroni.yaml
exec venv/bin/patroni patroni.yaml
