#!/bin/sh -e
# Starts MariaDB or MySQL on empty volumes.
. ../common.sh
. ../new-server.sh
. ./login.sh

prepare_server() {
  if [ "$user" != root ]; then
    user=root MYSQL_PWD=$(cat /proc/sys/kernel/random/uuid)
    unset MARIADB_RANDOM_ROOT_PASSWORD MYSQL_RANDOM_ROOT_PASSWORD
    export MARIADB_ROOT_PASSWORD="$MYSQL_PWD" MYSQL_ROOT_PASSWORD="$MYSQL_PWD"
  fi

  # The entrypoint would give the app's user privileges that it may no longer have.
  [ ! -e "$dump/users.sql" ] || for name in USER PASSWORD DATABASE; do
    unset "MARIADB_$name" "MARIADB_${name}_FILE" "MYSQL_$name" "MYSQL_${name}_FILE"
  done
}

run_server() { exec "$@"; }
is_ready() { sql -e 'SELECT 1'; }

begin_load "$@"
