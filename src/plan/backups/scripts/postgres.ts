// Loads PostgreSQL from the files of `postgres-dump.ts`.
// Guarantees: the superuser runs an app's code only if a superuser's object uses it, or if its database is trusted. A
// scratch server with a trusted database gets no other one. A database that fails accepts only superusers.
import { attempt } from './attempt.ts';
import { dump } from './postgres-dump.ts';
import type { Scripts } from './scripts.ts';

// The owner of a database can set its defaults, which would also apply to our sessions.
const login = `PGUSER=$(value POSTGRES_USER) PGPASSWORD=$(value POSTGRES_PASSWORD)
[ "$PGUSER" ] || PGUSER=postgres
export PGUSER PGPASSWORD PGHOST=127.0.0.1 PGPORT="$port" PGDATABASE=postgres
export PGOPTIONS='-c role=none -c search_path=pg_catalog -c default_transaction_read_only=off -c statement_timeout=0'
PGOPTIONS="$PGOPTIONS -c local_preload_libraries= -c standard_conforming_strings=on -c idle_in_transaction_session_timeout=0 -c lock_timeout=0"
sql() { psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 --set VERBOSITY=terse "$@"; }`;

/**
 * Divides the statements of `globals.sql`: the superuser's own attributes go to `superuser`, the settings of roles to
 * `settings`, and all others to `globals`, except those in the file `existing`. A role can have any text in its settings,
 * even one that does not load. So a line between quotes starts no statement. The dump doubles each quote.
 */
const divideGlobals = `FILENAME == "existing" { existing[$0]; next }
function isOwn(verb, rest) { return index($0, verb user rest) == 1 || index($0, verb "\\"" user "\\"" rest) == 1 }
!quote {
  user = ENVIRON["PGUSER"]
  if (/^--/ || $0 in existing || isOwn("CREATE ROLE ", ";")) next
  file = isOwn("ALTER ROLE ", " WITH ") ? "superuser" : "globals"
  if (/^ALTER ROLE ([^ "]+|("[^"]*")+) SET /) file = "settings"
  if (/^.restrict /) print >"settings"
}
{
  print >file; gsub(/[^'"]+/, "")
  for (at = 1; (mark = substr($0, at, 1)) != ""; at++) quote = !quote ? mark : mark == quote ? "" : quote
}`;

/** Entries of an archive that have no expression of a user. Some need the superuser. */
const inert =
  'SCHEMA|EXTENSION|PROCEDURAL|CAST|TRANSFORM|ACCESS|OPERATOR|TEXT|COLLATION|CONVERSION|FOREIGN DATA|SERVER|USER|BLOBS?|LARGE|PUBLICATION';

/**
 * Entries that need all others. PostgreSQL itself refreshes a materialized view as its owner. 826 is the catalog
 * pg_default_acl.
 */
const deferred = '826 |[0-9]+ [0-9]+ (COMMENT|SECURITY|SUBSCRIPTION) |0 [0-9]+ MATERIALIZED VIEW DATA ';

/** Entries that are taken from `OID.dump.secrets`, if that exists. */
const secret = '(USER MAPPING|((COMMENT|SECURITY LABEL) - )?SUBSCRIPTION)';

/**
 * Divides the table of contents, whose lines end with an owner, into lists. Prints `LIST ROLE KIND` for each: the role
 * is an oid, 0 for the superuser, or 1 for a role without privileges. `isInert` explains the kinds. The privileges on
 * the objects of a list are in `LIST.acl`.
 *
 * A trigger has the owner of its table, but another user may have written its condition.
 * Event triggers come last, so that the load fires none.
 */
const divide = `FILENAME == "roles" { name = $0; sub(/^[0-9]+ /, "", name); roles[" " name] = $1; next }
/^;/ || hasSecrets && /^[0-9; ]*${secret} / { next }
/^[0-9]+; [0-9]+ [0-9]+ ((COMMENT|ACL|SECURITY LABEL) - )?DATABASE / { print >"first"; next }
/^[0-9]+; [0-9]+ [0-9]+ ((COMMENT|SECURITY LABEL) - )?EVENT TRIGGER / { print >"last"; next }
/^[0-9]+; (${deferred})/ { print >"deferred"; next }
$4 == "ACL" && count { print >(list ".acl"); next }
{
  owner = ""
  for (rest = $0; owner == "" && (at = index(rest, " ")); rest = substr(rest, at + 1))
    if (substr(rest, at) in roles) owner = roles[substr(rest, at)]
  if (/ $/ || /^[0-9]+; [0-9]+ [0-9]+ (${inert}|ACL) /) owner = 0
  if (owner == "") { print "error: the owner of this entry is unknown: " $0 >"/dev/stderr"; exit 1 }
  if ($4 == "DOMAIN" && owner != 0) print "domain" >"hazards"
  if ($4 == "TRIGGER" && owner == 0) owner = 1
  kind = "evaluated"
  if ($2 != 0 && $4 ~ /^(FUNCTION|PROCEDURE|VIEW|STATISTICS|TRIGGER)$/) kind = "parsed"
  if ($2 == 1259 && $4 == "TABLE" || $2 == 0 && $5 == "ATTACH") kind = "folded"
  key = owner == 0 ? "0" : owner " " kind
  if (key != previous) { close(list); close(list ".acl"); list = "list" (++count); print list, key }
  previous = key
  print >list
}`;

/**
 * Lists the kinds of apps' code that a definition could run. It reads the catalog, because such code can create more
 * during the load.
 */
const findHazards = `WITH apps AS (SELECT oid FROM pg_roles WHERE NOT rolsuper)
SELECT 'domain' FROM pg_type WHERE typtype = 'd' AND typowner IN (TABLE apps)
UNION SELECT 'function' FROM pg_proc p JOIN pg_language l ON l.oid = prolang
  WHERE proowner IN (TABLE apps) AND lanpltrusted AND (provolatile = 'i' OR p.oid IN (SELECT castfunc FROM pg_cast))
UNION SELECT 'key' FROM pg_partitioned_table JOIN pg_class c ON c.oid = partrelid WHERE partexprs IS NOT NULL AND relowner IN (TABLE apps)`;

/**
 * Succeeds if a list runs no code of an app. The superuser then creates its entries, which their owner may lack the
 * rights to do.
 * - `parsed`: PostgreSQL checks the domains in a literal of an array, row or range. For a trigger, it also simplifies
 *   the partition key.
 * - `folded`: it also calls immutable functions whose arguments are constant.
 * - `evaluated`: it may run any expression.
 */
const isInert = String.raw`is_inert() {
  sql -c "${findHazards}" </dev/null >>hazards 2>>errors && [ "$kind" != evaluated ] || return 1
  grep -qE 'domain|function' hazards || return 0
  [ "$kind" = parsed ] || return 1
  if grep -q key hazards && grep -q '^[0-9; ]*TRIGGER ' "$1"; then return 1; fi
  grep -q domain hazards || return 0
  pg_restore --use-list="$1" --file=definitions "$dump/$oid.dump" && LC_ALL=C tr -d '[:space:]' <definitions >joined &&
    ! LC_ALL=C grep -qE "'([([]|[{][^}])" joined
}`;

/**
 * Selects the schemas in which only the lack of USAGE keeps the role from data or from a privileged function. With
 * USAGE, its code could store a view on them, which outlasts the load. A relocatable extension does not rely on its
 * schema for protection.
 */
const guardedSchemas = `SELECT namespace FROM (
    SELECT p.tableoid, p.oid, pronamespace, proowner FROM pg_proc p JOIN pg_language l ON l.oid = prolang
      WHERE (prosecdef OR NOT lanpltrusted AND provolatile <> 'i')
        AND (has_function_privilege(:'role', p.oid, 'EXECUTE') OR prorettype = 'trigger'::regtype AND :'list' ~ '(?n)^[0-9; ]+TRIGGER ')
    UNION ALL SELECT tableoid, oid, relnamespace, relowner FROM pg_class
      WHERE has_any_column_privilege(:'role', oid, 'SELECT,INSERT,UPDATE') OR has_table_privilege(:'role', oid, 'DELETE,TRUNCATE,TRIGGER')
  ) objects (class, id, namespace, holder)
  WHERE pg_get_userbyid(holder) <> :'role'
    AND (class, id) NOT IN (SELECT classid, objid FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extrelocatable)`;

/**
 * Creates the login for a list, and lends its role what it lacks to create the entries, for example if the superuser
 * has created them. Writes the statements that undo this to the file `undo`; the login owns objects only if a function
 * has reset the role.
 * The role could write its own copy of a function in a trusted language that runs with the caller's rights, so EXECUTE
 * on it is harmless. pg_depend is no guide: an app can make its objects depend on anything. The role pg_database_owner
 * can have no members. The server would drop the temporary table only after the client has exited, and until then it
 * counts as a new object of the superuser.
 */
const lend = String.raw`\set list ${'`cat list`'}
CREATE ROLE :"loader" LOGIN PASSWORD :'password';
SELECT format('GRANT %s TO %I', CASE :'role' WHEN 'pg_database_owner' THEN datdba::regrole::text ELSE quote_ident(:'role') END, :'loader')
  FROM pg_database WHERE datname = current_database() AND :'role' <> :'loader' \gexec
SELECT format('GRANT CONNECT ON DATABASE %I TO %I', current_database(), :'loader') \gexec
CREATE TEMPORARY TABLE lent AS
  SELECT format('%s ON SCHEMA %I', need, nspname) AS privilege FROM pg_namespace, unnest('{USAGE,CREATE}'::text[]) need
    WHERE (:'list' ~ ('(?n)^[0-9; ]+[A-Z ]+ ' || regexp_replace(nspname, E'\\W', E'\\\\\\&', 'g') || ' ')
        OR need = 'USAGE' AND nspname !~ '^pg_' AND oid NOT IN (${guardedSchemas})
        OR :'role' = :'loader' AND nspowner IN (SELECT oid FROM pg_roles WHERE NOT rolsuper))
      AND NOT has_schema_privilege(:'role', oid, need) AND (need = 'USAGE' OR :'role' <> :'loader')
  UNION ALL SELECT format('%s ON %s', need, oid::regclass) FROM pg_class, unnest('{INSERT,TRIGGER,REFERENCES}'::text[]) need
    WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v') AND NOT has_table_privilege(:'role', oid, need) AND CASE need
      WHEN 'INSERT' THEN pg_get_userbyid(relowner) = :'role' AND NOT has_any_column_privilege(:'role', oid, need)
      WHEN 'TRIGGER' THEN :'list' ~ '(?n)^[0-9; ]+TRIGGER ' AND :'role' IN (pg_get_userbyid(relowner), :'loader')
      ELSE :'list' ~ '(?n)^[0-9; ]+FK ' AND NOT has_any_column_privilege(:'role', oid, need) END
  UNION ALL SELECT format('EXECUTE ON FUNCTION %s', oid::regprocedure) FROM pg_proc
    WHERE NOT has_function_privilege(:'role', oid, 'EXECUTE') AND (:'list' ~ '(?n)^[0-9; ]+TRIGGER ' AND prorettype = 'trigger'::regtype
      OR oid >= 16384 AND NOT prosecdef AND prolang IN (SELECT oid FROM pg_language WHERE lanpltrusted)
        AND pg_get_function_result(oid) IS NOT NULL);
SELECT format('REVOKE %s FROM %I;', privilege, :'role') FROM lent
  UNION ALL SELECT format('REASSIGN OWNED BY %I TO %I; DROP OWNED BY %1$I; DROP ROLE %1$I;', :'loader', :'role')
  UNION ALL SELECT format('ALTER DATABASE %I CONNECTION LIMIT 0;', datname) FROM pg_database
    WHERE datname = current_database() AND datconnlimit = 0 \g undo
SELECT format('GRANT %s TO %I', privilege, :'role') FROM lent
  UNION ALL SELECT format('ALTER DATABASE %I CONNECTION LIMIT -1', datname) FROM pg_database
    WHERE datname = current_database() AND datconnlimit = 0 \gexec
DROP TABLE lent;`;

/** Lists the objects of superusers, with the names by which later entries refer to them. */
const listSuperusersNames = `SELECT oid, name FROM (
  SELECT oid, oid::regclass::text, relowner FROM pg_class WHERE relkind NOT IN ('i', 'I', 't')
  UNION ALL SELECT oid, oid::regprocedure::text, proowner FROM pg_proc
  UNION ALL SELECT oid, oid::regtype::text, typowner FROM pg_type
  UNION ALL SELECT oid, oid::regoperator::text, oprowner FROM pg_operator
) objects (oid, name, owner) WHERE oid >= 16384 AND owner IN (SELECT oid FROM pg_roles WHERE rolsuper) ORDER BY oid, name`;

/** Closes the database, and writes the statements that undo this to the file `reopen`. Its owner could lift a limit. */
const close = String.raw`SELECT format('ALTER DATABASE %I OWNER TO %s; ALTER DATABASE %1$I CONNECTION LIMIT %3$s;', datname, datdba::regrole, datconnlimit)
  FROM pg_database WHERE datname = current_database() \g reopen
SELECT format('ALTER DATABASE %I OWNER TO CURRENT_USER', current_database()),
  format('ALTER DATABASE %I CONNECTION LIMIT 0', current_database()) \gexec`;

const thisDatabase = '(SELECT oid FROM pg_database WHERE datname = current_database())';

/** A session that is still starting has only a lock. */
const endSessions = `SELECT pg_terminate_backend(pid) FROM (
  SELECT pid FROM pg_locks WHERE classid = 'pg_database'::regclass AND objid = ${thisDatabase}
  UNION SELECT pid FROM pg_stat_activity WHERE datid = ${thisDatabase} AND usesysid IS NOT NULL
) sessions WHERE pid <> pg_backend_pid()`;

/**
 * Keeps the superuser from objects that an app has put in the place of others: the owner of a schema can drop or rename
 * all in it. `with_apps` runs a step in which apps may act, and stops the load if a superuser's object has changed. So
 * does a later error of the superuser, who may have found its name in use.
 * With `$has_clients`, apps can reach the server, so the database is closed outside of those steps.
 */
const guardSuperuser = `cat >close <<'END'
${close}
END
admit() { [ -z "$has_clients" ] || sql -f reopen; }
expel() {
  [ "$has_clients" ] || return 0
  sql -f close || return
  while sessions=$(sql -c "${endSessions}") || return; [ "$sessions" ]; do sleep 0.1; done
}
begin() {
  [ "$has_clients" ] || return 0
  expel && planted=$(sql -c "SELECT 1 FROM pg_shdepend WHERE dbid = ${thisDatabase} LIMIT 1") || return
  [ -z "$planted" ] || { echo 'error: an app has created objects in it before the load' >&2; return 1; }
}
read_names() { previous_names=$names; names=$(sql -c "${listSuperusersNames}"); }
names_are_kept() {
  read_names || return
  [ "$names" = "$previous_names" ] ||
    { echo "error: an app has replaced a superuser's object during the load" >&2; return 1; }
}
must() { [ -z "$is_stopped" ] || return 0; "$@" </dev/null >/dev/null 2>>errors || is_complete= is_stopped=1; }
with_apps() {
  must read_names; must admit
  [ "$is_stopped" ] || "$@"
  have_apps_acted=1; must expel; must names_are_kept
}
as_superuser() { if [ "$have_apps_acted" ]; then must restore "$1" --exit-on-error; else try restore "$1"; fi; }`;

/**
 * Creates the database, and sets `encoding` to that of its archive. Version 2.0.0 took the owner's settings, of which
 * two together can make statements of a text.
 */
const create = String.raw`create() {
  pg_restore --create --list --file=contents "$dump/$oid.dump" && LC_ALL=C awk -v hasSecrets="$has_secrets" -f divide roles contents >lists &&
    pg_restore --create --use-list=first --file=database "$dump/$oid.dump" || return
  encoding=$(LC_ALL=C sed -n "s/^SET client_encoding = '\(.*\)';$/\1/p" database | head -n 1)
  LC_ALL=C sed -E '1,/^\\connect /{/^CREATE DATABASE (postgres|template1) /d;}' database >create && sql -f create || return
  [ -z "$is_trusted" ] && grep -am 1 '^SET standard_conforming_strings' database | grep -q off || return 0
  [ "$(PGDATABASE=$name sql -c 'SHOW server_encoding')" = "$encoding" ] ||
    { echo "error: its dump is unsafe, with standard_conforming_strings off and the client_encoding $encoding" >&2; return 1; }
}`;

export const loadLimit = { baseS: 3600, bytesPerS: 100_000 };

/**
 * Defines `in_time COMMAND…` for a step that runs an app's code, which may never return. That looks like a slow
 * index, so a database has an hour, and a second for each 100 kB of its archive. A single one delays no other.
 */
const inTime = String.raw`${attempt}
base_limit=${loadLimit.baseS} count=$(grep -acvE '^[0-9]+ (postgres|template1)$' "$dump/databases" || true)
is_stalled() { [ "$count" -gt 1 ]; }
start_clock() { allowed=$((base_limit + $(stat -Lc %s "$dump/$oid.dump") / ${loadLimit.bytesPerS})) remaining=$allowed; }
in_time() {
  began=$(date +%s); attempt $((remaining > 0 ? remaining : 1)) "$@"; remaining=$((remaining + began - $(date +%s)))
  cat stderr >&2; [ "$error" ] || return 0
  [ "$has_timed_out" ] || return 1
  echo "error: its load timed out after $allowed seconds" >&2; is_stopped=1
  while sessions=$(sql -c "${endSessions}") && [ "$sessions" ]; do sleep 0.1; done
  return 1
}`;

// Functions of a user run during a load, for example in a CHECK, and could undo a SET ROLE of the superuser. So each
// list has a login. The image may have created roles. The superuser keeps its present password until the end.
// TimescaleDB must not act on its tables during a load. A database is complete without statistics, which autovacuum
// collects later. A scratch server counts a failed database as loaded, so that its verification can retry it with trust.
const load = String.raw`work=$(mktemp -d); cd "$work"; password=$(cat /proc/sys/kernel/random/uuid)
sql -o existing -c "SELECT format('CREATE ROLE %I;', rolname) FROM pg_roles"
cat >divide <<'END'
${divideGlobals}
END
: >superuser; : >settings; LC_ALL=C awk -f divide existing "$dump/globals.sql"
sql -o /dev/null -f globals
sql -o /dev/null --set ON_ERROR_STOP=0 --echo-errors -f settings 2>errors
! refused=$(grep -am 1 'STATEMENT: ' errors) || failed "a role lacks a setting that does not load: $(printf %.200s "${'${refused#*STATEMENT:  }'}")"
sql -F ' ' -o roles -c 'SELECT CASE WHEN rolsuper THEN 0 ELSE oid END, rolname FROM pg_roles'
cat >divide <<'END'
${divide}
END
cat >lend <<'END'
${lend}
END
try() { "$@" </dev/null >/dev/null 2>>errors || is_complete=; }
restore() { [ ! -s "$1" ] || pg_restore --no-password --no-tablespaces --dbname=application_name=pg_restore --use-list "$@" "$dump/$oid.dump"; }
${create}
${guardSuperuser}
${inTime}
as_owner() {
  loader=photoncloud_$oid$list; role=$(sed -n "s/^$owner //p" roles); [ "$role" ] || role=$loader
  mv "$1" list; : >undo; echo "\set password $password" >variables
  sql --set "loader=$loader" --set "role=$role" -f variables -f lend &&
    (export PGUSER="$loader" PGPASSWORD="$password"; restore list --no-owner --role="$role")
}
${isInert}
load_as_owner() { try in_time as_owner "$1"; try sql -f undo; }
load_list() {
  if [ "$is_stopped" ]; then :
  elif [ "$is_trusted" ]; then try in_time restore "$1"
  elif [ "$owner" = 0 ]; then as_superuser "$1"
  elif is_inert "$1"; then try restore "$1"
  elif [ "$kind" = parsed ] && [ "$1" != entry ]; then while read -r line; do printf '%s\n' "$line" >entry; load_list entry; done <"$1"
  else with_apps load_as_owner "$1"; fi
}
analyze() { sql -c ANALYZE 2>/dev/null || true; }
refresh() { try in_time restore deferred; [ "$is_stopped" ] || try in_time analyze; }
timescale() { ! grep -q '^[0-9; ]*EXTENSION - timescaledb $' contents || echo "ALTER DATABASE :\"name\" $1" | sql --set "name=$name"; }
secrets() {
  [ "$has_secrets" ] || return 0
  pg_restore --list "$dump/$oid.dump.secrets" | grep -E '^[0-9; ]*${secret} ' >hidden
  pg_restore --no-password --dbname=application_name=pg_restore --use-list=hidden "$dump/$oid.dump.secrets"
}
only=; [ -z "$is_scratch" ] || only=$trusted
[ -z "$only" ] || cut -d ' ' -f 2- "$dump/databases" | grep -qaxF -e "$only"
while IFS= read -r line; do
  oid=${'${line%% *}'} name=${'${line#* }'}
  [ -z "$only" ] || [ "$name" = "$only" ] || continue
  [ -e "$dump/$oid.dump" ] || { failed "the database $name is left out: the dump lacks it" "missing $name"; continue; }
  is_trusted=; ! trusts "$name" || is_trusted=1
  has_secrets=; [ ! -e "$dump/$oid.dump.secrets" ] || has_secrets=1
  is_complete=1 is_stopped= have_apps_acted= has_timed_out= encoding=; rm -f list* deferred last hazards; : >errors; : >lists
  start_clock
  must create
  export PGDATABASE="$name" PGCLIENTENCODING="$encoding"
  must begin
  must timescale 'SET timescaledb.restoring = on'
  while read -r list owner kind; do load_list "$list"; [ "$is_stopped" ] || try restore "$list.acl"; done <lists
  try timescale 'RESET timescaledb.restoring'
  must secrets
  with_apps refresh
  as_superuser last
  must admit
  PGDATABASE=postgres; unset PGCLIENTENCODING
  if [ "$is_complete" ]; then ! grep -q '^[0-9]*; 1259 [0-9]* TABLE ' contents || case $name in template*) ;; *) loaded ;; esac; continue; fi
  outcome=untrusted; [ -z "$is_trusted$has_timed_out" ] || outcome=missing
  failed "the database $name is incomplete, and accepts only superusers: $(grep -im 1 error: errors || head -n 1 errors)" "$outcome $name"
  [ -z "$is_scratch" ] || loaded
  printf '%s\n' "SELECT format('ALTER DATABASE %I CONNECTION LIMIT 0', datname) FROM pg_database WHERE datname = :'name' \gexec" |
    sql --set "name=$name"
done <"$dump/databases"
sql -f superuser`;

export const postgres: Scripts = {
  port: [5432, /-p|(?:--)?port/],
  programs: ['pg_dump'],
  login,
  dump,
  // The dump creates all other databases, and sets the password again.
  prepare: `[ "$PGPASSWORD" ] || PGPASSWORD=$(cat /proc/sys/kernel/random/uuid)
    export POSTGRES_DB=postgres POSTGRES_PASSWORD="$PGPASSWORD"; unset POSTGRES_DB_FILE POSTGRES_PASSWORD_FILE`,
  ready: 'pg_isready',
  load,
};
