// Dumps and loads MariaDB and MySQL: the accounts in `users.sql`, and line N of `databases` in `N.grants.sql`,
// `N.tables.sql`, `N.programs.sql` and `N.views.sql` (ADR 48).
// Guarantees: the tables of databases with the same authors are from one moment. MariaDB calls functions when it opens
// a view, so a dump opens none as the administrator, and during a load no function has any rights. A load gives no text
// of a user to the administrator's client as a script. A database whose tables fail is left out.
import { attempt, leaveOut } from './attempt.ts';
import type { Scripts } from './scripts.ts';

// With a random password for root, only the app's user is known.
// Only our clients get MYSQL_PWD: MySQL's entrypoint would send it in its first login, before root has a password.
const login = `either() { found=$(value "MARIADB_$1"); printf %s "\${found:-$(value "MYSQL_$1")}"; }
user=root MYSQL_PWD=$(either ROOT_PASSWORD)
[ -z "$(either RANDOM_ROOT_PASSWORD)" ] || user=$(either USER) MYSQL_PWD=$(either PASSWORD)
client=mariadb dumper=mariadb-dump
command -v mariadb-dump >/dev/null || client=mysql dumper=mysqldump
to() { program=$1; shift; MYSQL_PWD=$MYSQL_PWD $program --host=127.0.0.1 --port="$port" --user="$user" --max-allowed-packet=1G "$@"; }
sql() { to $client --binary-mode --comments --batch --skip-column-names --default-character-set=binary "$@"; }`;

/**
 * Writes one file for each database, from the number after `count` on, without the final definitions of any views. A
 * name with a line break could forge a beginning.
 * Each line arrives in pieces, followed by an empty one: mawk takes quadratic time to read a long line.
 */
const divide = String.raw`!inside && /^CREATE DATABASE \/\*!32312 / { close(file); file = (++count) ".tables.sql"; printf "%s", header >file; uses = 0 }
!inside && /^USE / { uses++ }
{ inside = !inside || $0 != ""; piece = inside ? $0 : "\n" }
!file { header = header piece }
file && uses < 2 { printf "%s", piece >file }
END { if (count != expected) { print "the dump has " count + 0 " of " expected " databases" >"/dev/stderr"; exit 1 } }`;

const quoted = (column: string): string => `char(96), replace(${column}, char(96), repeat(char(96), 2)), char(96)`;

/**
 * Returns SQL that compares a column with the current database. The first comparison limits the search, but may ignore
 * case.
 */
const isCurrent = (column: string): string => `${column} = database() AND hex(${column}) = hex(database())`;

/**
 * Prints the statements that let a loader use the sequences of other databases in its defaults. A placeholder serves
 * until the sequence's own database is loaded. Text between quotes does not count: an app could name any sequence
 * there.
 */
const listGrants = `SELECT DISTINCT concat('EXECUTE IMMEDIATE 0x', hex(concat('CREATE DATABASE IF NOT EXISTS ', home)),
  '; EXECUTE IMMEDIATE 0x', hex(concat('CREATE SEQUENCE IF NOT EXISTS ', home, '.', name)),
  '; EXECUTE IMMEDIATE 0x', hex(concat('GRANT SELECT, INSERT ON ', home, '.', name, ' TO photoncloud_load$number@''127.0.0.1''')), ';')
FROM information_schema.columns, (
  SELECT concat(${quoted('table_schema')}) home, concat(${quoted('table_name')}) name FROM information_schema.tables
  WHERE table_type = 'SEQUENCE' AND hex(table_schema) NOT IN (hex(database()), hex('mysql'), hex('sys'))
) sequences WHERE ${isCurrent('table_schema')}
  AND locate(BINARY concat('val(', home, '.', name, ')'), regexp_replace(column_default, '(?s)''.*''', ' '))`;

/** Prints the statements that let a loader use each sequence that the load has created so far. */
const grantSequences = `SELECT concat('EXECUTE IMMEDIATE 0x', hex(concat('GRANT SELECT, INSERT ON ',
  ${quoted('table_schema')}, '.', ${quoted('table_name')}, ' TO photoncloud_load$number@''127.0.0.1''')), ';')
FROM information_schema.tables WHERE table_type = 'SEQUENCE' AND hex(table_schema) NOT IN (hex('mysql'), hex('sys'))`;

const showCreate = `concat('SELECT ''', type, '''$end SHOW CREATE ', type, ' ', ${quoted('name')}, '$end')`;

/**
 * Each prints the statements that show definitions in the current database. That of a program follows a line with its
 * type. Views have no such line, because their functions can change how the session prints it. A search by
 * `trigger_schema` would wait for the tables of all databases.
 */
const listDefinitions = {
  routines: `SELECT ${showCreate} FROM (
    SELECT routine_type type, routine_name name FROM information_schema.routines WHERE ${isCurrent('routine_schema')}
  ) objects ORDER BY type`,
  triggersAndEvents: `SELECT ${showCreate} FROM (
    SELECT action_order place, 'TRIGGER' type, trigger_name name FROM information_schema.triggers WHERE ${isCurrent('event_object_schema')}
    UNION ALL SELECT 0, 'EVENT', event_name FROM information_schema.events WHERE ${isCurrent('event_schema')}
  ) objects ORDER BY type DESC, place`,
  views: `SELECT concat('SHOW CREATE VIEW ', ${quoted('table_name')}, '$end') FROM information_schema.tables
    WHERE table_type = 'VIEW' AND ${isCurrent('table_schema')}`,
};

/**
 * Turns the rows of SHOW CREATE into statements. Only the administrator may name their definers, but the client can
 * take a part of a body for a statement of its own, for example in a comment. A prepared statement is always a single
 * one. If the server cannot prepare a definition, a random delimiter keeps the client from dividing it; with binary
 * text, the client knows that command only in lower case.
 * A program takes its default character set from the database, which may have had another one when the program was
 * created.
 */
const writeDefinitions = String.raw`function unescape(text,    parts, count, at) {
  count = split(text, parts, /\\\\/); text = ""
  for (at = 1; at <= count; at++) { gsub(/\\n/, "\n", parts[at]); gsub(/\\t/, "\t", parts[at]); text = text (at > 1 ? "\\" : "") parts[at] }
  return text
}
function collate(name) {
  if (name != (current ? current : collation)) print "ALTER DATABASE COLLATE '" (current = name) "';" >(number ".programs.sql")
}
END { collate(collation) }
NF == 1 { type = $1; next }
{
  at = type == "VIEW" ? 2 : type == "EVENT" ? 4 : 3; text = $at; file = number (type == "VIEW" ? ".views.sql" : ".programs.sql")
  if (text == "NULL") { print "the user may not read the definition of " $1 >"/dev/stderr"; exit 1 }
  if (type == "VIEW") sub(/^CREATE /, "CREATE OR REPLACE ", text); else collate($(at + 3))
  settings = "SET sql_mode = '" (at > 2 ? $2 : "") "', time_zone = '" (at > 3 ? $3 : "SYSTEM") "', character_set_client = " $(at + 1)
  settings = settings ", collation_connection = " $(at + 2) ";\n"
  if (!prepares) { print settings "delimiter " end "\n" unescape(text) "\n" end "\ndelimiter ;" >file; next }
  gsub(/'/, "''", text)
  print "SET sql_mode = ''; SET NAMES binary; SET @definition = '" text "';\n" settings "EXECUTE IMMEDIATE @definition;" >file
}`;

/** Identifies the accounts that can put a view into a database. Those with global privileges can do so in each. */
const authors = `(SELECT sha2(coalesce(group_concat(DISTINCT author ORDER BY author), ''), 256) FROM (
    SELECT db, concat(hex(user), '@', hex(host)) author FROM mysql.db WHERE 'Y' IN (create_priv, create_view_priv)
    UNION ALL SELECT db, concat(hex(user), '@', hex(host), ' of a table') FROM mysql.tables_priv WHERE table_priv LIKE '%Create%'
  ) grants WHERE BINARY schema_name LIKE BINARY db)`;

/** Prints `GROUP HEX NAME` for each database. A name with a line break could forge a line, so it fails the dump. */
const listDatabases = `SET group_concat_max_len = 1 << 30;
SELECT concat_ws(' ', $authors, hex(schema_name), replace(schema_name, char(10), '?')) line FROM information_schema.schemata
  WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY line`;

const tablesOfGroup = 'information_schema.tables WHERE hex(table_schema) IN ($schemas)';
const lacksSnapshots = "engine NOT IN ('InnoDB', 'ROCKSDB')";

/**
 * Prints the options that keep the dump program from opening the views. It compares names as Latin-1 without case, so
 * a view stays if its option would also leave out a table.
 */
const listIgnored = `SELECT concat('--ignore-table=', name) FROM (
  SELECT BINARY concat(table_schema, '.', table_name) name FROM ${tablesOfGroup} AND table_type = 'VIEW'
) views WHERE NOT locate(char(10), name) AND convert(name USING latin1) NOT IN (
  SELECT convert(BINARY concat(table_schema, '.', table_name) USING latin1) FROM ${tablesOfGroup} AND table_type <> 'VIEW')`;

const lockTables = `SET group_concat_max_len = 1 << 30, lock_wait_timeout = 10;
SELECT concat('FLUSH TABLES ', group_concat(${quoted('table_schema')}, '.', ${quoted('table_name')}), ' WITH READ LOCK')
  INTO @statement FROM ${tablesOfGroup} AND ${lacksSnapshots};
PREPARE locking FROM @statement; EXECUTE locking;`;

const findWaiting =
  "SELECT 1 FROM information_schema.processlist WHERE user = '$user' AND state LIKE 'Waiting for table%'";

/**
 * Dumps the tables of a group from one moment. A transaction does not cover MyISAM, Aria or MEMORY, so a second session
 * locks those tables meanwhile. If an app then waits for an exclusive lock, as with LOCK TABLES or TRUNCATE, the dump
 * waits behind that app. It is then repeated with locks of its own, which also stop the writes to other tables.
 * Each `DO` shows that the second session still has its locks.
 */
const dumpTables = String.raw`stage() { export LC_ALL=C; "$@" || : >"$work/failed"; }
write_tables() {
  { to $dumper $options --skip-triggers "$@" || : >"$work/failed"; } | stage sed G | stage fold -b -w 8000 |
    stage awk -v count=$number -v expected=$last -f "$work/divide"
}
keep_locked() {
  echo "${lockTables} SELECT 'locked';"
  until [ -e "$work/written" ]; do
    if [ -e "$work/locked" ] && [ "$(sql -e "${findWaiting}")" ]; then : >"$work/failed"; return; fi
    echo 'DO 1;'; sleep 0.2
  done
  echo 'DO 1;'
}
while_locked() {
  rm -f "$work/locked" "$work/written"
  keep_locked | { sql --unbuffered --skip-reconnect 2>/dev/null || : >"$work/failed"; } |
    { if read -r _; then : >"$work/locked"; "$@"; fi; : >"$work/written"; }
  [ ! -e "$work/failed" ] || { rm "$work/failed"; return 1; }
}
dump_tables() {
  sql --raw -e "${listIgnored}" >"$work/views"
  set -- --databases "$@"; while IFS= read -r option; do set -- "$option" "$@"; done <"$work/views"
  locked=$(sql -e "SELECT if(sum(${lacksSnapshots}), count(DISTINCT hex(table_schema)), 0) FROM ${tablesOfGroup}")
  if [ "$locked" = 0 ]; then write_tables --single-transaction "$@"
  elif while_locked write_tables --single-transaction "$@"; then :
  elif [ "$locked" = 1 ]; then write_tables --lock-tables "$@"
  elif [ "$owner" = root ]; then write_tables --lock-all-tables "$@"
  else
    write_tables --lock-tables "$@"
    warn "its databases are from different moments, because only root can lock their MyISAM, Aria or MEMORY tables together"
  fi
  [ ! -e "$work/failed" ]
}`;

/** Sets `identifier` to the database `$name`, and `pattern` to its form in a GRANT, where `_` matches any character. */
const quoteName = String.raw`quote=$(printf '\140')
wildcards='[_%\\]'; [ "$(sql -e 'SELECT @@partial_revokes' 2>/dev/null)" != 1 ] || wildcards='a^'
quote_name() {
  identifier=$quote$(printf %s "$name" | sed "s/$quote/&&/g")$quote
  pattern=$(printf %s "$identifier" | sed "s/$wildcards/\\\\&/g")
}`;

/**
 * Logs in as a new account that reads only the given databases, and calls no function. REFERENCES shows it the names of
 * other sequences. The next dump drops an account that a failure has left. These changes must reach neither the binary
 * log nor the other members of Galera, whose dumps use the same name.
 * MySQL with super_read_only creates no account; since version 8, it calls no function when it opens a view.
 */
const becomeReader = String.raw`owner=$user owner_password=$MYSQL_PWD reader="photoncloud_dump@'127.0.0.1'"
as_owner() (user=$owner MYSQL_PWD=$owner_password; "$@")
is_frozen=$(sql -e "SELECT 1 FROM DUAL WHERE @@super_read_only AND @@version NOT LIKE '5.%'" 2>/dev/null || true)
unreplicated='SET sql_log_bin = 0'; ! sql -e 'SET wsrep_on = OFF' 2>/dev/null || unreplicated="$unreplicated, wsrep_on = OFF"
has_reader() { [ "$owner" = root ] && [ -z "$is_frozen" ]; }
replace_reader() {
  ! has_reader || printf '%s;\n' "$unreplicated" "DROP USER IF EXISTS $reader" "$@" | as_owner sql --default-character-set=utf8mb4
}
become_reader() {
  has_reader || return 0
  user=photoncloud_dump MYSQL_PWD=Aa1-$(cat /proc/sys/kernel/random/uuid)
  for name; do
    quote_name; shift; set -- "$@" "GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES ON $pattern.* TO $reader"
  done
  replace_reader "CREATE USER $reader IDENTIFIED BY '$MYSQL_PWD'" "GRANT REFERENCES, RELOAD ON *.* TO $reader" "$@"
}`;

// With skip-name-resolve, MariaDB ignores an account with a host name, and cannot show it (errors 1133 and 1141). The
// dump must not grant it a role, which would create it without a password.
const dumpAccounts = String.raw`if [ "$user" != root ]; then :
elif has --system; then
  to $dumper --system=users,plugins,udfs,servers --insert-ignore --force >users.sql 2>"$work/errors" || {
    code=$?; sed -n "s/.*'SHOW CREATE USER \(.*\)': .*(1133)$/ \1 /p" "$work/errors" >"$work/ignored"
    ! grep -aviE '\((1133|1141)\)$|^warning' "$work/errors" >&2 && [ $code = 2 ] && [ -s "$work/ignored" ] || exit 1
    grep -avFf "$work/ignored" users.sql >"$work/users"; cat "$work/users" >users.sql
  }
else to $dumper $common --single-transaction --databases mysql >users.sql; fi`;

const chooseHistory = String.raw`if has '\(-H, \)*--dump-history'; then
  by_transaction=$(sql -e "SELECT concat(table_schema, '.', table_name) FROM information_schema.columns
    WHERE hex(table_schema) IN ($schemas) AND generation_expression = 'ROW START' AND data_type = 'bigint' LIMIT 1")
  [ "$by_transaction" ] || options="$options --dump-history"
  [ -z "$by_transaction" ] || warn "it lacks the history of tables, because mariadb-dump refuses that of $by_transaction"
fi`;

/**
 * Dumps the given databases, from the number after `$number` on. The search for sequences must not wait for the tables
 * of other apps.
 */
const dumpGroup = String.raw`warn() { printf '%s\n' "$1" >>"$work/warnings"; }
impatiently() { sql --init-command='SET lock_wait_timeout = 0' "$@"; }
dump_group() {
  options=$common last=$((number + $#))
  become_reader "$@"
  ${chooseHistory}
  dump_tables "$@"
  for name; do
    number=$((number + 1)) collation=$(sql --database="$name" -e 'SELECT @@collation_database')
    ! grep -aq "^  $quote.* DEFAULT .*val($quote" $number.tables.sql || impatiently --database="$name" -e "${listGrants}" >$number.grants.sql
    {
      as_owner show "${listDefinitions.routines}"
      show "${listDefinitions.triggersAndEvents}"
      echo VIEW; show "${listDefinitions.views}"
    } >"$work/rows"
    LC_ALL=C awk -F '\t' -v number=$number -v collation="$collation" -v prepares="$prepares" -v end="$end" -f "$work/definitions" "$work/rows"
  done
}`;

/** The server continues a statement after its client has exited. */
const endSessions = `end_sessions() {
  sql -e "SELECT concat('KILL ', id, ';') FROM information_schema.processlist WHERE user = '$1' ORDER BY id" |
    sql --force 2>/dev/null || true
}`;

/** Besides a lock, the function of a view can stall a dump, in any state. So only the growth of the files counts. */
const isStalled = `is_stalled() {
  previous=$size size=$(ls -ln "$dump" "$work" | awk '{ sum += $5 } END { printf "%.0f", sum / 4096 }')
  [ "$size" = "$previous" ]
}`;

/** Takes the place of the tables of a database that the dump lacks, so that each load reports it. */
const refuseLoad = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the dump lacks it';";

// Databases with the same authors form a group, which has its own account and sessions: even a function that runs as
// its definer can change the settings of the session. Only the administrator may read the routines of other definers,
// which opens no view. LOCK TABLES in a load would keep a table from using its sequence. The server's init_connect
// applies to that account, and often sets another character set.
const dump = String.raw`work=$(mktemp -d); cd "$dump"; end=@$(cut -c 1-2,25- /proc/sys/kernel/random/uuid)
cat >"$work/divide" <<'END'
${divide}
END
cat >"$work/definitions" <<'END'
${writeDefinitions}
END
${quoteName}
${becomeReader}
${dumpTables}
${attempt}
${leaveOut}
${endSessions}
${isStalled}
$dumper --help >"$work/help"
has() { grep -q -e "^ *$1[ =[]" "$work/help"; }
show() {
  sql --raw --database="$name" -e "$1" >"$work/statements"
  sql --database="$name" --delimiter="$end" --init-command="SET sql_mode = '', NAMES binary" <"$work/statements"
}
common='--hex-blob --no-tablespaces --skip-comments --skip-add-locks'
if has --set-gtid-purged; then common="$common --set-gtid-purged=OFF"; fi
replace_reader
${dumpAccounts}
prepares=$(sql -e "PREPARE probe FROM 'DROP EVENT IF EXISTS mysql.probe'; SELECT version() LIKE '%MariaDB%'" 2>/dev/null || echo 0)
authors=0; [ "$user" != root ] || authors="${authors}"
sql --raw -e "${listDatabases}" >"$work/groups"
cut -d ' ' -f 3- "$work/groups" >databases
${dumpGroup}
number=0
for group in $(cut -d ' ' -f 1 "$work/groups" | uniq); do
  grep -a "^$group " "$work/groups" >"$work/group"
  schemas=$(awk '{ printf "%s\047%s\047", (NR > 1 ? "," : ""), $2 }' "$work/group")
  cut -d ' ' -f 3- "$work/group" >"$work/names"
  set --; while IFS= read -r name; do set -- "$@" "$name"; done <"$work/names"
  rm -f "$work/failed"; attempt $stall_limit dump_group "$@"
  [ -z "$error" ] || end_sessions photoncloud_dump
  for name; do
    number=$((number + 1))
    if [ "$error" ]; then rm -f $number.*; echo "${refuseLoad}" >$number.tables.sql; leave_out "$name"
    elif grep -aq '^CREATE TABLE' $number.tables.sql; then loaded; fi
  done
done
[ ! -e "$work/warnings" ] || while read -r warning; do failed "$warning"; done <"$work/warnings"
replace_reader`;

/**
 * MariaDB calls the deterministic functions of a view with the rights of the session that creates the view, or that
 * grants one of its columns. So meanwhile no routine is deterministic, and each runs as an account that may only call
 * others: a function in a package is deterministic by its text. The file `resume` undoes this. MySQL 8 calls
 * none, and lacks this table.
 */
const suspendRoutines = `suspend_routines() {
  : >resume; has_table=$(sql -e "SHOW TABLES IN mysql LIKE 'proc'"); [ "$has_table" ] || return 0
  accounts="$(account 0), $accounts"
  sql >resume <<SQL
SELECT concat('UPDATE mysql.proc SET is_deterministic = ', quote(is_deterministic), ', security_type = ', quote(security_type),
  ', definer = _utf8 x', quote(hex(definer)), ' WHERE db = _utf8 x', quote(hex(db)), ' AND name = _utf8 x', quote(hex(name)),
  ' AND type = ', quote(type), ';') FROM mysql.proc;
CREATE USER $(account 0) IDENTIFIED BY '$password'; GRANT EXECUTE ON *.* TO $(account 0);
UPDATE mysql.proc SET is_deterministic = 'NO', security_type = 'DEFINER', definer = 'photoncloud_load0@127.0.0.1';
SQL
}`;

/**
 * A view needs the views that it uses, and their definers need their privileges on single tables and views. So this
 * repeats both while that creates more views.
 * MariaDB evaluates parts of a view when it creates it, so the views of each database have a time limit.
 */
const createViews = `is_stalled() { true; }
run_file() { sql --force --database="$name" <"$file"; }
views() {
  if [ ! -e $number.late ]; then
    attempt $((stall_limit + $(wc -l <"$file") / 10)) run_file; cat stderr >&2
    [ "$has_timed_out" ] || return 0
    end_sessions photoncloud_load; echo "ERROR: timed out after $seconds seconds" >$number.late
  fi
  cat $number.late >&2
}
programs() { run_file; }
try_views() {
  ! has_grants || administer --force <users >/dev/null 2>&1 || true
  number=0
  while IFS= read -r name; do
    file=$dump/$((number += 1)).views.sql
    [ ! -e "$file" ] || [ -e "$number.absent" ] || views 2>&1
  done <"$dump/databases"
}
create_views() {
  previous=
  while missing=$(try_views | grep -ac ^ERROR) && { [ -z "$previous" ] || [ "$missing" -lt "$previous" ]; }; do previous=$missing; done
}`;

/**
 * Loads the tables of a database through a loader with access to nothing else, but for the sequences in its file of
 * grants. If that fails, a trusted database gets a retry with all sequences, and so does each one on a scratch server.
 * A database that is left out is dropped again after each later one, which may have created a placeholder in it.
 */
const loadTables = String.raw`will_retry() { [ $step = tables ] && { [ "$is_scratch" ] || trusts "$name"; }; }
tables() {
  quote_name; drop="SET foreign_key_checks = 0; DROP DATABASE IF EXISTS $identifier" grants=$dump/$number.grants.sql code=0
  printf '%s;\n' "$drop" | administer || exit
  if [ $step = retries ]; then grants=sequences; sql -e "${grantSequences}" >sequences || exit
  else
    printf '%s;\n' "CREATE USER $(account $number) IDENTIFIED BY '$password'" "GRANT REFERENCES ON *.* TO $(account $number)" \
      "GRANT ALL ON $pattern.* TO $(account $number)" | administer || exit
    accounts="$(account $number), $accounts"
  fi
  { [ ! -s "$grants" ] || administer <"$grants"; } && (user=photoncloud_load$number; sql) ||
    { code=1; will_retry || printf '%s;\n' "$drop" >>drops; }
  [ ! -e drops ] || administer <drops || exit
  return $code
}`;

// The accounts are loaded twice: definers must exist before their programs, and tables before the privileges on them.
// Only root@localhost may grant PROXY (error 1698), and MariaDB keeps privileges on dropped objects (1054, 1146, 1305).
// The accounts may change the password of root, so an administrator of our own continues. It lacks FILE, because a
// view could probe any file with load_file(); so only the first load has the global privileges. No event may run: it
// could replace a suspended routine. MariaDB's image keeps the password of its health check in a file. Only accounts
// that are dumped as tables need FLUSH PRIVILEGES, which would hide an account with a host name from the second load.
// MySQL has a binary log by default, and then refuses most functions.
const load = String.raw`work=$(mktemp -d); cd "$work"; password=$(cat /proc/sys/kernel/random/uuid)
check=$(sed -n 's/^password=//p' "$(sql -e 'SELECT @@datadir')/.my-healthcheck.cnf" 2>/dev/null || true)
${quoteName}
${attempt}
${endSessions}
${suspendRoutines}
${createViews}
[ "$(sql -e 'SELECT @@event_scheduler')" != ON ] || sql -e 'SET GLOBAL event_scheduler = OFF'
account() { echo "photoncloud_load$1@'127.0.0.1'"; }
administer() { sql --default-character-set=utf8mb4 "$@"; }
has_grants() { grep -aqs '^CREATE USER' "$dump/users.sql"; }
users() {
  administer --force "$@" <users 2>errors >/dev/null || true
  ! grep -a ^ERROR errors | grep -avE '^ERROR (1054|1146|1305|1698) ' >&2 || exit 1
}
: >users; [ ! -e "$dump/users.sql" ] || cat "$dump/users.sql" >users
has_grants || echo 'FLUSH PRIVILEGES;' >>users
echo "SET GLOBAL max_allowed_packet = 1073741824;
  CREATE USER $(account) IDENTIFIED BY '$password'; GRANT ALL ON *.* TO $(account) WITH GRANT OPTION;
  REVOKE FILE ON *.* FROM $(account);" >>users
users --host=localhost --protocol=socket --socket="$(sql -e 'SELECT @@socket')"
user=photoncloud_load MYSQL_PWD=$password accounts=$(account)
! has_grants || grep -av '^GRANT [A-Z ,_]* ON \*\.\* TO ' "$dump/users.sql" >users
sql -e 'SET GLOBAL log_bin_trust_function_creators = 1' 2>/dev/null || true
${loadTables}
for step in tables retries programs views; do
  part=$step; [ $step != retries ] || part=tables
  if [ $part = views ]; then suspend_routines; create_views; fi
  number=0
  while IFS= read -r name; do
    file=$dump/$((number += 1)).$part.sql
    [ -e "$file" ] && [ ! -e "$number.absent" ] && { [ $step != retries ] || [ -e "$number.retry" ]; } || continue
    $part <"$file" >/dev/null 2>errors && ! grep -aq ^ERROR errors && continue
    if will_retry; then : >"$number.retry"; continue; fi
    state="without some of its $part" outcome=
    if [ $part = tables ]; then : >"$number.absent"; state='left out' outcome="missing $name"; fi
    if [ $step = tables ] && grep -aq '^ERROR 114[26] ' errors; then outcome="untrusted $name"; fi
    failed "the database $name is $state: $(grep -a ^ERROR errors | tail -n 1)" "$outcome"
  done <"$dump/databases"
done
while [ $number -gt 0 ]; do
  [ -e "$number.absent" ] || ! grep -aq '^CREATE TABLE' "$dump/$number.tables.sql" || loaded
  number=$((number - 1))
done
if has_grants; then users; fi
sql <resume
[ -z "$check" ] || for host in localhost 127.0.0.1 ::1; do echo "ALTER USER IF EXISTS healthcheck@'$host' IDENTIFIED BY '$check';"; done | sql
sql -e "DROP USER $accounts"`;

export const mysql: Scripts = {
  port: [3306, /-P|--port/],
  programs: ['mariadb-dump', 'mysqldump'],
  login,
  dump,
  // The entrypoint would give the app's user privileges that it may no longer have.
  prepare: `if [ "$user" != root ]; then
      user=root MYSQL_PWD=$(cat /proc/sys/kernel/random/uuid)
      unset MARIADB_RANDOM_ROOT_PASSWORD MYSQL_RANDOM_ROOT_PASSWORD; export MARIADB_ROOT_PASSWORD="$MYSQL_PWD" MYSQL_ROOT_PASSWORD="$MYSQL_PWD"
    fi
    [ ! -e "$dump/users.sql" ] || for name in USER PASSWORD DATABASE; do
      unset MARIADB_$name MARIADB_$name"_FILE" MYSQL_$name MYSQL_$name"_FILE"
    done`,
  ready: "sql -e 'SELECT 1'",
  load,
};
