#!/bin/sh -e
# Starts the PostgreSQL of a compose file in a job of its upgrade. The settings apply only to an empty volume.

# The dump creates all other databases.
export POSTGRES_DB=postgres
unset POSTGRES_DB_FILE

# From version 14 on, the image's default refuses the passwords that earlier versions have stored.
if grep -qs "PASSWORD 'md5" /tmp/dump/globals.sql; then
  export POSTGRES_HOST_AUTH_METHOD="${POSTGRES_HOST_AUTH_METHOD:-md5}"
fi

exec docker-entrypoint.sh postgres
