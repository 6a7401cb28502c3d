// Dumps PostgreSQL: the roles into `globals.sql`, and each line `OID NAME` of `databases` into `OID.dump`, an archive of
// pg_dump (ADR 48).
// Guarantees: a login that can only read one database reads its rows, if an app has objects there. `dumpDatabase` names
// the exceptions. A database that fails or stalls has no archive.
import { attempt, leaveOut } from './attempt.ts';

const readerPrefix = 'photoncloud_dump_';

/** Dollar quotes, as the shell needs them in a string or a here-document. */
const quotes = String.raw`\$\$`;

const owners = `SELECT relowner FROM pg_class WHERE relpersistence <> 't'
  UNION SELECT nspowner FROM pg_namespace UNION SELECT datdba FROM pg_database WHERE datname = current_database()`;

/**
 * Prints the snapshot for the dump, and what applies to it: the encoding, whether it needs a reader, and whether it has
 * definitions that only a superuser can see. A standby cannot create a reader.
 */
const inspect = `BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT pg_export_snapshot(), current_setting('server_encoding'),
  NOT pg_is_in_recovery() AND EXISTS (SELECT FROM pg_roles WHERE oid IN (${owners}) AND NOT rolsuper AND rolname <> 'pg_database_owner'),
  EXISTS (SELECT FROM pg_user_mapping) OR $has_subscriptions;`;

/**
 * Creates the reader. The snapshot is older, so the dump lacks these privileges. Membership in an owner saves a change
 * of each table, but only an owner without further powers qualifies. pg_read_all_data would reveal the hashes of all
 * passwords. An operator may have revoked tables or functions of the catalog that all roles have by default.
 */
const createReader = `SET log_min_error_statement = panic; SET log_statement = none;
CREATE ROLE $reader LOGIN BYPASSRLS PASSWORD '$password';
ALTER ROLE $reader SET lo_compat_privileges = on;
DO ${quotes}DECLARE privilege text; BEGIN
  FOR privilege IN SELECT oid::regrole::text FROM pg_roles WHERE oid IN (${owners})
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
END${quotes};`;

/**
 * Drops the readers of all dumps that have ended. Any app can keep a role from being dropped, by a grant to it. So each
 * reader has a new name, and the dump of that app's database removes the grant.
 */
const dropReaders = `DO ${quotes}DECLARE reader regrole; BEGIN
  FOR reader IN SELECT oid FROM pg_roles WHERE rolname ~ '^${readerPrefix}' AND rolbypassrls AND rolname NOT IN (
    SELECT application_name FROM pg_stat_activity WHERE usename = current_user AND pid <> pg_backend_pid())
  LOOP
    BEGIN
      IF reader IN (SELECT refobjid FROM pg_shdepend) THEN EXECUTE format('DROP OWNED BY %s', reader); END IF;
    EXCEPTION WHEN OTHERS THEN NULL; END;
    BEGIN EXECUTE format('DROP ROLE %s', reader); EXCEPTION WHEN OTHERS THEN NULL; END;
  END LOOP;
END${quotes}`;

/**
 * Defines `dump_database NAME FILE`, which needs the directory `$work`, and a call of `name_reader`.
 *
 * pg_dump runs an app's code if the app swaps a sequence for a view meanwhile (CVE-2024-7348). If the reader cannot
 * log in, because of pg_hba.conf or a connection limit, the superuser takes over, but only on a server with the
 * fix. The superuser also writes `FILE.secrets`, for the options of user mappings and subscriptions; that reads only the
 * catalog.
 *
 * The owner's client_encoding could turn a character of a definition into a backslash, and so end its quotes. restic
 * finds more unchanged blocks in an archive that is not compressed. A new server can't create the tablespaces, whose
 * directories are missing or have the previous files. Our changes wait for no standby, and fire no event trigger.
 */
export const dumpDatabase = `name_reader() { reader=${readerPrefix}$(cut -c 25- /proc/sys/kernel/random/uuid); }
alter() { PGOPTIONS="$PGOPTIONS -c synchronous_commit=local -c session_replication_role=replica" sql "$@"; }
drop_readers() {
  PGDATABASE=$1 PGCONNECT_TIMEOUT=10 alter -c "SET lock_timeout = '1s'; SET statement_timeout = '1min'" \\
    -c "${dropReaders}" 2>/dev/null || true
}
write_archive() { pg_dump --no-password --no-tablespaces --snapshot="$snapshot" --encoding="$encoding" --format=custom --compress=0 "$@"; }
as_reader() {
  password=$(cat /proc/sys/kernel/random/uuid)
  alter <<SQL
${createReader}
SQL
  (export PGUSER="$reader" PGPASSWORD="$password" LC_ALL=C; "$@") 2>"$work/refusal" && return
  head -n 1 "$work/refusal" | grep -q '^pg_dump: error: connection to ' &&
    sql -c 'SHOW restrict_nonsystem_relation_kind' >/dev/null 2>&1 || { cat "$work/refusal" >&2; return 1; }
  "$@"
}
dump_database() (
  export PGDATABASE="$1" PGAPPNAME="$reader"
  has_subscriptions='EXISTS (SELECT FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database())'
  version=$(sql -c 'SHOW server_version_num')
  [ "$version" -ge 100000 ] || has_subscriptions=false
  drop_readers "$1"; rm -f "$work/session"; mkfifo "$work/session"
  sql -F ' ' <"$work/session" | {
    exec 3>"$work/session"; echo "${inspect}" >&3
    read -r snapshot encoding needs_reader has_secrets
    [ "$has_secrets" = f ] || write_archive --schema-only --file="$2.secrets"
    if [ "$needs_reader" = t ]; then as_reader write_archive --file="$2"; else write_archive --file="$2"; fi
  }
)`;

/** Any app can choose the name of its application. */
const ownSessions =
  "pg_stat_activity WHERE (usename = '$reader' OR usename = current_user AND application_name = '$reader')";

// An interrupted DROP DATABASE leaves the limit -2. A name with a line break could forge a line, and pg_dump refuses it.
// A session that waits for a lock while it starts is not listed, so it needs a timeout of its own.
export const dump = String.raw`work=$(mktemp -d); cd "$dump"
${attempt}
${leaveOut}
${dumpDatabase}
export PGCONNECT_TIMEOUT=$stall_limit
is_stalled() { [ "$(sql -c "SELECT 1 FROM ${ownSessions} AND wait_event_type = 'Lock'")" ]; }
sql -F ' ' -o databases -c "SELECT oid, translate(datname, chr(10) || chr(13), '??') FROM pg_database
  WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY oid"
while IFS= read -r line; do
  oid=${'${line%% *}'} name=${'${line#* }'} error='its name has a line break'; name_reader
  if [ -z "$(sql -c "SELECT 1 FROM pg_database WHERE oid = $oid AND translate(datname, chr(10) || chr(13), '') <> datname")" ]; then
    attempt $stall_limit dump_database "$name" "$oid.dump"
    for _ in 1 2 3 4 5 6 7 8 9; do [ "$(sql -c "SELECT pg_terminate_backend(pid) FROM ${ownSessions}")" ] || break; sleep 0.2; done
    drop_readers "$name"
  fi
  if [ "$error" ]; then rm -f "$oid".*; leave_out "$name"
  elif [ -z "$has_loaded" ] && pg_restore --list "$oid.dump" | grep -q '^[0-9]*; 1259 [0-9]* TABLE '; then loaded; fi
done <databases
drop_readers postgres
pg_dumpall --no-password --roles-only --file=globals.sql`;
