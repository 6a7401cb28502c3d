#!/bin/sh -e
# Dumps one database of PostgreSQL (ADR 48). Needs the directory `$work`.
#
# pg_dump runs an app's code if the app swaps a sequence for a view meanwhile (CVE-2024-7348). So a reader runs it: a
# login that can only read this database.

owners_sql="SELECT relowner FROM pg_class WHERE relpersistence <> 't'
  UNION SELECT nspowner FROM pg_namespace UNION SELECT datdba FROM pg_database WHERE datname = current_database()"

name_reader() { reader=photoncloud_dump_$(cut -c 25- /proc/sys/kernel/random/uuid); }

# Our changes wait for no standby, and fire no event trigger.
alter() { PGOPTIONS="$PGOPTIONS -c synchronous_commit=local -c session_replication_role=replica" sql "$@"; }

# Creates the reader. The snapshot is older, so the dump lacks these privileges. Membership in an owner saves a change
# of each table, but only an owner without further powers qualifies. pg_read_all_data would reveal the hashes of all
# passwords. An operator may have revoked tables or functions of the catalog that all roles have by default.
create_reader() {
  alter <<SQL
SET log_min_error_statement = panic; SET log_statement = none;
CREATE ROLE $reader LOGIN BYPASSRLS PASSWORD '$password';
ALTER ROLE $reader SET lo_compat_privileges = on;
DO \$\$DECLARE privilege text; BEGIN
  FOR privilege IN SELECT oid::regrole::text FROM pg_roles WHERE oid IN ($owners_sql)
    AND oid >= 16384 AND NOT (rolsuper OR rolcreaterole OR rolreplication) AND oid NOT IN (SELECT member FROM pg_auth_members)
  LOOP EXECUTE format('GRANT %s TO $reader', privilege); END LOOP;
  FOR privilege IN WITH needed AS (
      SELECT oid, relnamespace FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'S') AND relpersistence <> 't'
        OR relnamespace = 'pg_catalog'::regnamespace AND oid IN (
          SELECT objoid FROM pg_init_privs, aclexplode(initprivs) WHERE objsubid = 0 AND grantee = 0))
    SELECT format('SELECT ON %s', oid::regclass) FROM needed WHERE NOT has_table_privilege('$reader', oid, 'SELECT')
    UNION SELECT format('USAGE ON SCHEMA %s', relnamespace::regnamespace) FROM needed
      WHERE NOT has_schema_privilege('$reader', relnamespace, 'USAGE')
    UNION SELECT format('EXECUTE ON FUNCTION %s', oid::regprocedure) FROM pg_proc
      WHERE oid < 16384 AND proacl IS NOT NULL AND NOT has_function_privilege('$reader', oid, 'EXECUTE')
        AND oid NOT IN (SELECT objoid FROM pg_init_privs WHERE classoid = 'pg_proc'::regclass)
    UNION SELECT format('CONNECT ON DATABASE %I', current_database())
      WHERE NOT has_database_privilege('$reader', current_database(), 'CONNECT')
  LOOP EXECUTE format('GRANT %s TO $reader', privilege); END LOOP;
END\$\$;
SQL
}

drop_readers() {
  PGDATABASE=$1 PGCONNECT_TIMEOUT=10 alter -c "SET lock_timeout = '1s'; SET statement_timeout = '1min'" \
    -c "$(cat ./drop-readers.sql)" 2>/dev/null || true
}

# The owner's client_encoding could turn a character of a definition into a backslash, and so end its quotes. restic
# finds more unchanged blocks in an archive that is not compressed. A new server can't create the tablespaces, whose
# directories are missing or have the previous files.
write_archive() {
  pg_dump --no-password --no-tablespaces --snapshot="$snapshot" --encoding="$encoding" --format=custom --compress=0 "$@"
}

# Runs a command as a new reader. If that cannot log in, because of pg_hba.conf or a connection limit, the superuser
# takes over, but only on a server with the fix.
as_reader() {
  password=$(cat /proc/sys/kernel/random/uuid)
  create_reader
  (
    # shellcheck disable=SC2031 # It reads no earlier login.
    export PGUSER="$reader" PGPASSWORD="$password" LC_ALL=C
    "$@"
  ) 2>"$work/refusal" && return
  head -n 1 "$work/refusal" | grep -q '^pg_dump: error: connection to ' &&
    sql -c 'SHOW restrict_nonsystem_relation_kind' >/dev/null 2>&1 || {
    cat "$work/refusal" >&2
    return 1
  }
  "$@"
}

# Prints the statements that export the snapshot for the dump, and show what applies to it: the encoding, whether it
# needs a reader, and whether it has definitions that only a superuser can see. A standby cannot create a reader.
inspection() {
  echo "BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT pg_export_snapshot(), current_setting('server_encoding'),
  NOT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_roles WHERE oid IN ($owners_sql) AND NOT rolsuper AND rolname <> 'pg_database_owner'),
  EXISTS (SELECT FROM pg_user_mapping) OR $has_subscriptions;"
}

# dump_database NAME FILE: needs a call of `name_reader` first. The superuser also writes `FILE.secrets`, for the
# options of user mappings and subscriptions; that reads only the catalog.
dump_database() (
  # shellcheck disable=SC2030 # The settings end with the subshell.
  export PGDATABASE="$1" PGAPPNAME="$reader"
  has_subscriptions='EXISTS (SELECT FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database())'
  version=$(sql -c 'SHOW server_version_num')
  [ "$version" -ge 100000 ] || has_subscriptions=false

  drop_readers "$1"
  rm -f "$work/session"
  mkfifo "$work/session"
  # shellcheck disable=SC2094 # It is a pipe, which keeps the session of the snapshot open.
  sql -F ' ' <"$work/session" | {
    exec 3>"$work/session"
    inspection >&3
    read -r snapshot encoding needs_reader has_secrets
    [ "$has_secrets" = f ] || write_archive --schema-only --file="$2.secrets"
    if [ "$needs_reader" = t ]; then as_reader write_archive --file="$2"; else write_archive --file="$2"; fi
  }
)
