// Dumps and loads MariaDB and MySQL: the accounts in `users.sql`, and line N of `databases` in `N.grants.sql`,
// `N.tables.sql`, `N.programs.sql` and `N.views.sql`. The tables of all databases are from one transaction.
// Guarantees: a load gives no text of a user to the administrator's client as a script. A database whose tables fail is
// left out.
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
 * Writes one file for each database, without the final definitions of the views. A name with a line break could forge a
 * beginning.
 * Each line arrives in pieces, followed by an empty one: mawk takes quadratic time to read a long line.
 */
const divide = String.raw`!inside && /^CREATE DATABASE \/\*!32312 / { close(file); file = (++count) ".tables.sql"; printf "%s", header >file; uses = 0 }
!inside && /^USE / { uses++ }
{ inside = !inside || $0 != ""; piece = inside ? $0 : "\n" }
!count { header = header piece }
count && uses < 2 { printf "%s", piece >file }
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

/** Prints the statements that show the definitions in the current database, each after a line with its type. */
const listDefinitions = `SELECT concat('SELECT ''', type, '''$end SHOW CREATE ', type, ' ', ${quoted('name')}, '$end') FROM (
  SELECT 1 step, 0 place, routine_type type, routine_name name FROM information_schema.routines WHERE ${isCurrent('routine_schema')}
  UNION ALL SELECT 2, action_order, 'TRIGGER', trigger_name FROM information_schema.triggers WHERE ${isCurrent('trigger_schema')}
  UNION ALL SELECT 3, 0, 'EVENT', event_name FROM information_schema.events WHERE ${isCurrent('event_schema')}
  UNION ALL SELECT 4, 0, 'VIEW', table_name FROM information_schema.views WHERE ${isCurrent('table_schema')}
) objects ORDER BY step, place, type`;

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

// With skip-name-resolve, MariaDB ignores an account with a host name, and cannot show it (errors 1133 and 1141). The
// dump must not grant it a role, which would create it without a password. LOCK TABLES in a load would keep a table
// from using its sequence.
const dump = String.raw`work=$(mktemp -d); cd "$dump"; end=@$(cut -c 1-2,25- /proc/sys/kernel/random/uuid)
cat >"$work/divide" <<'END'
${divide}
END
cat >"$work/definitions" <<'END'
${writeDefinitions}
END
$dumper --help >"$work/help"
has() { grep -q -e "^ *$1[ =[]" "$work/help"; }
options='--single-transaction --hex-blob --no-tablespaces --skip-comments --skip-add-locks'
if has --set-gtid-purged; then options="$options --set-gtid-purged=OFF"; fi
if [ "$user" != root ]; then :
elif has --system; then
  to $dumper --system=users,plugins,udfs,servers --insert-ignore --force >users.sql 2>"$work/errors" || {
    code=$?; sed -n "s/.*'SHOW CREATE USER \(.*\)': .*(1133)$/ \1 /p" "$work/errors" >"$work/ignored"
    ! grep -aviE '\((1133|1141)\)$|^warning' "$work/errors" >&2 && [ $code = 2 ] && [ -s "$work/ignored" ] || exit 1
    grep -avFf "$work/ignored" users.sql >"$work/users"; cat "$work/users" >users.sql
  }
else to $dumper $options --databases mysql >users.sql; fi
if has '\(-H, \)*--dump-history'; then
  by_transaction=$(sql -e "SELECT concat(table_schema, '.', table_name) FROM information_schema.columns
    WHERE generation_expression = 'ROW START' AND data_type = 'bigint' LIMIT 1")
  [ "$by_transaction" ] || options="$options --dump-history"
  [ -z "$by_transaction" ] || { loaded; failed "it has no history of any table, because mariadb-dump refuses that of $by_transaction"; }
fi
sql --raw >databases -e "SELECT schema_name FROM information_schema.schemata
  WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
set --; while IFS= read -r name; do set -- "$@" "$name"; done <databases
if [ $# -gt 0 ]; then
  stage() { export LC_ALL=C; "$@" || : >"$work/failed"; }
  { to $dumper $options --skip-triggers --databases "$@" || : >"$work/failed"; } |
    stage sed G | stage fold -b -w 8000 | stage awk -v expected=$# -f "$work/divide"
  [ ! -e "$work/failed" ]
fi
prepares=$(sql -e "PREPARE probe FROM 'DROP EVENT IF EXISTS mysql.probe'; SELECT version() LIKE '%MariaDB%'" 2>/dev/null || echo 0)
sequences=$(sql -e "SELECT 1 FROM information_schema.tables WHERE table_type = 'SEQUENCE' LIMIT 1")
number=0
for name; do
  number=$((number + 1)) collation=$(sql --database="$name" -e 'SELECT @@collation_database')
  [ -z "$sequences" ] || sql --database="$name" -e "${listGrants}" >$number.grants.sql
  sql --raw --database="$name" -e "${listDefinitions}" >"$work/statements"
  sql --database="$name" --delimiter="$end" --init-command="SET sql_mode = ''" <"$work/statements" >"$work/rows"
  LC_ALL=C awk -F '\t' -v number=$number -v collation="$collation" -v prepares="$prepares" -v end="$end" -f "$work/definitions" "$work/rows"
done`;

// The accounts are loaded twice: definers must exist before their programs, and tables before the privileges on them.
// Only root@localhost may grant PROXY (error 1698), and MariaDB keeps privileges on dropped objects (1054, 1146, 1305).
// The accounts may change the password of root, so an administrator of our own continues. Each database has a loader
// with access to nothing else; in a GRANT, an underscore matches any character. MariaDB's image keeps the password of
// its health check in a file. A database that is left out is dropped again after each later one, which may have created
// a placeholder in it. Only accounts that are dumped as tables need FLUSH PRIVILEGES, which would hide an account with
// a host name from the second load. MySQL has a binary log by default, and then refuses most functions.
const load = String.raw`work=$(mktemp -d); cd "$work"; password=$(cat /proc/sys/kernel/random/uuid) quote=$(printf '\140')
check=$(sed -n 's/^password=//p' "$(sql -e 'SELECT @@datadir')/.my-healthcheck.cnf" 2>/dev/null || true)
wildcards='[_%\\]'; [ "$(sql -e 'SELECT @@partial_revokes' 2>/dev/null)" != 1 ] || wildcards='a^'
account() { echo "photoncloud_load$1@'127.0.0.1'"; }
administer() { sql --default-character-set=utf8mb4 "$@"; }
users() {
  administer --force "$@" <users 2>errors >/dev/null || true
  ! grep -a ^ERROR errors | grep -avE '^ERROR (1054|1146|1305|1698) ' >&2 || exit 1
}
: >users; [ ! -e "$dump/users.sql" ] || cat "$dump/users.sql" >users
grep -aq '^CREATE USER' users || echo 'FLUSH PRIVILEGES;' >>users
echo "SET GLOBAL max_allowed_packet = 1073741824;
  CREATE USER $(account) IDENTIFIED BY '$password'; GRANT ALL ON *.* TO $(account) WITH GRANT OPTION;" >>users
users --host=localhost --protocol=socket --socket="$(sql -e 'SELECT @@socket')"
user=photoncloud_load MYSQL_PWD=$password accounts=$(account)
sql -e 'SET GLOBAL log_bin_trust_function_creators = 1' 2>/dev/null || true
tables() {
  identifier=$(printf %s "$name" | sed "s/$quote/&&/g")
  drop="DROP DATABASE IF EXISTS $quote$identifier$quote"
  pattern=$(printf %s "$identifier" | sed "s/$wildcards/\\\\&/g")
  printf '%s;\n' "$drop" "CREATE USER $(account $number) IDENTIFIED BY '$password'" "GRANT REFERENCES ON *.* TO $(account $number)" \
    "GRANT ALL ON $quote$pattern$quote.* TO $(account $number)" | administer || exit
  accounts="$(account $number), $accounts"
  grants=$dump/$number.grants.sql code=0
  { [ ! -s "$grants" ] || administer <"$grants"; } && (user=photoncloud_load$number; sql) || { code=1; printf '%s;\n' "$drop" >>drops; }
  [ ! -e drops ] || administer <drops || exit
  return $code
}
for part in tables programs views; do
  number=0
  while IFS= read -r name; do
    file=$dump/$((number += 1)).$part.sql
    [ -e "$file" ] && [ ! -e "$number.absent" ] || continue
    if [ $part = tables ]; then tables; else sql --force --database="$name"; fi <"$file" >/dev/null 2>errors && ! grep -aq ^ERROR errors && continue
    : >"$number.failed"; state="without some of its $part"
    if [ $part = tables ]; then : >"$number.absent"; state='left out'; fi
    failed "the database $name is $state: $(grep -a ^ERROR errors | tail -n 1)"
  done <"$dump/databases"
done
while [ $number -gt 0 ]; do
  [ -e "$number.failed" ] || ! grep -aq '^CREATE TABLE' "$dump/$number.tables.sql" || loaded
  number=$((number - 1))
done
if grep -aqs '^CREATE USER' "$dump/users.sql"; then cat "$dump/users.sql" >users; users; fi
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
