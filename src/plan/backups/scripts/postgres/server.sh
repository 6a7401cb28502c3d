#!/bin/sh -e
# Starts PostgreSQL on empty volumes.
. ../common.sh
. ../new-server.sh
. ./login.sh

# The dump creates all other databases, and sets the password again.
prepare_server() {
  [ "$PGPASSWORD" ] || PGPASSWORD=$(cat /proc/sys/kernel/random/uuid)
  export POSTGRES_DB=postgres POSTGRES_PASSWORD="$PGPASSWORD"
  unset POSTGRES_DB_FILE POSTGRES_PASSWORD_FILE
}

run_server() { exec "$@"; }
is_ready() { pg_isready; }

begin_load "$@"
