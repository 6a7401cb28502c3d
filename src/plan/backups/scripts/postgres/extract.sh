#!/bin/sh -e
# Loads the database `$original` of a dump into a new PostgreSQL, gives it and its roles the name `$database`, and dumps
# it for `replace.sh`. An archive has both names in its entries, and pg_restore can change neither.
. ./server.sh

# Input: the name of the database in the dump, and its new one.
: "${original:?}" "${database:?}"

has_clients=''
! trusts "$database" || trusted=$original
. ./load-databases.sh
[ -z "$failures" ] || {
  echo "$failures$(advice)" >&2
  exit 1
}
rm "$dump"/*

[ "$original" = "$database" ] || sql -o /dev/null <<SQL
SET client_min_messages = warning;
SELECT format('DROP ROLE IF EXISTS %I', '$database' || suffix), format('ALTER ROLE %I RENAME TO %I', rolname, '$database' || suffix)
  FROM pg_roles, unnest(ARRAY['', '.a', '.b']) suffix WHERE rolname = '$original' || suffix \gexec
ALTER DATABASE "$original" RENAME TO "$database";
SQL

umask 022
. ./export.sh
stop
