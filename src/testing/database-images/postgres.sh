#!/bin/sh
# Behaves like the entrypoint of PostgreSQL's official image.
set -e
# shellcheck source=entrypoint.sh
. /usr/local/lib/entrypoint.sh
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"
file_env POSTGRES_PASSWORD
file_env POSTGRES_USER postgres
file_env POSTGRES_DB "$POSTGRES_USER"
file_env POSTGRES_INITDB_ARGS
mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || true
become postgres "$PGDATA" "$@"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  [ "$POSTGRES_PASSWORD" ] || [ "$POSTGRES_HOST_AUTH_METHOD" = trust ] || fail 'Database is uninitialized and superuser password is not specified.'
  # shellcheck disable=SC2086 # It may have several arguments.
  printf '%s\n' "$POSTGRES_PASSWORD" | initdb --username="$POSTGRES_USER" ${POSTGRES_PASSWORD:+--pwfile=/dev/stdin} \
    --no-sync --locale=C --encoding=UTF8 $POSTGRES_INITDB_ARGS
  echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >>"$PGDATA/pg_hba.conf"
  echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
  sql() { PGHOST='' PGPASSWORD=$POSTGRES_PASSWORD psql -v ON_ERROR_STOP=1 --username "$POSTGRES_USER" --dbname "${1:-$POSTGRES_DB}"; }
  PGHOST='' pg_ctl -o "-c listen_addresses=''" -w start
  [ "$POSTGRES_DB" = postgres ] || echo "CREATE DATABASE \"$POSTGRES_DB\"" | sql postgres
  init_files
  pg_ctl -m fast -w stop
fi
exec "$@"
