#!/bin/sh -e
# Lets the clients of PostgreSQL log in as the superuser.

PGUSER=$(value POSTGRES_USER) PGPASSWORD=$(value POSTGRES_PASSWORD)
[ "$PGUSER" ] || PGUSER=postgres
# shellcheck disable=SC2031 # This is in no subshell.
export PGUSER PGPASSWORD PGHOST=127.0.0.1 PGPORT="$port" PGDATABASE=postgres

# The owner of a database can set its defaults, which would also apply to our sessions.
export PGOPTIONS='-c role=none -c search_path=pg_catalog -c default_transaction_read_only=off -c statement_timeout=0'
PGOPTIONS="$PGOPTIONS -c local_preload_libraries= -c standard_conforming_strings=on"
PGOPTIONS="$PGOPTIONS -c idle_in_transaction_session_timeout=0 -c lock_timeout=0"

sql() {
  psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 --set VERBOSITY=terse "$@"
}
