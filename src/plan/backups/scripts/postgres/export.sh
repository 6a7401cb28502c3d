#!/bin/sh -e
# Replaces the dump in `$dump` by one for `replace.sh`: that of `$database` on a scratch server, with the names of the
# roles that it needs.

# Another restore may have been under way at the time of the backup.
sql -c 'SET client_min_messages = warning' -c 'DROP DATABASE IF EXISTS photoncloud_restore' -c "ALTER DATABASE \"$database\" RENAME TO photoncloud_restore"
oid=$(date +%s) work=$(mktemp -d)

echo 'SELECT;' >"$dump/globals.sql"
sql -c "SELECT DISTINCT format('CREATE ROLE %I;', rolname) FROM pg_shdepend JOIN pg_roles r ON r.oid = refobjid, pg_database d
  WHERE datname = 'photoncloud_restore' AND d.oid IN (dbid, objid) AND rolname ~ '^[a-z0-9_.-]+$'" >>"$dump/globals.sql"

. ../postgres/dump-database.sh
name_reader
dump_database photoncloud_restore "$dump/$oid.dump"
echo "$oid photoncloud_restore" >"$dump/databases"
