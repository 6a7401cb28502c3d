#!/bin/sh -e
# Loads the database `$original` of a dump into the running MariaDB, and exchanges it for `$database`. The previous
# tables move to `$kept`. Views and programs cannot move, so their statements are in its table `photoncloud_definitions`.
# Guarantees: `$database` keeps its data unless all tables have loaded, and gets them in one statement. The dump runs as
# an account without access to other databases. An interrupted run can be repeated.
. ../common.sh
. ./login.sh

# Input: the name of the database in the dump, the number of its files there, its new name, and that for the present data.
: "${original:?}" "${entry:?}" "${database:?}" "${kept:?}"
# Input: the exit code if the tables do not load.
: "${unloaded_code:?}"

work=$(mktemp -d)
cd "$work"
. ./statements.sh
. ./reader.sh
. ./dump-definitions.sh

export LC_ALL=C
staging=photoncloud_restore loader="photoncloud_restore@'127.0.0.1'"
password=$(cat /proc/sys/kernel/random/uuid)

administer() { printf '%s;\n' "SET sql_mode = ANSI_QUOTES, foreign_key_checks = 0" "$@" | as_owner sql; }

grant() {
  name=$2
  quote_name
  administer "GRANT $1 ON $pattern.* TO $loader"
}

clean_up() { administer "DROP DATABASE IF EXISTS $staging" "DROP USER IF EXISTS $loader"; }

# execute QUERY: runs the statements in its column `statement`. An app chooses the names in them.
execute() {
  sql -e "SET group_concat_max_len = 1 << 30;
    SELECT concat('EXECUTE IMMEDIATE 0x', hex(statement), ';') FROM ($1) statements" >statements &&
    sql --default-character-set=utf8mb4 --database="$database" <statements
}

is_kept() { [ "$(as_owner sql -e "SELECT 1 FROM information_schema.tables WHERE table_schema = '$kept' AND table_name = '$1'")" ]; }

# A default keeps the name of its sequence's database through a rename, so it gets the final one. Until the exchange,
# a placeholder there may serve as the sequence.
load_tables() {
  from=$quote$original$quote to=$quote$database$quote
  { sed -e "/^CREATE DATABASE /s/$from/$staging/" -e "s/^USE $from;\$/USE $staging;/" \
    -e "/^  $quote/s/val($from\\./val($to./g" \
    -e "s/^CREATE SEQUENCE \\($quote.*$quote\\) start with .*/CREATE SEQUENCE IF NOT EXISTS $to.\\1; &/" \
    "$dump/$entry.tables.sql" || echo 'the dump is unreadable;'; } | sql --local-infile=0 --skip-print-query-on-error ||
    exit "$unloaded_code"
  sql --database=$staging -e 'CREATE TABLE photoncloud_restored (unused int)'
}

keep_definitions() {
  name=$database number=previous
  touch previous.tables.sql previous.programs.sql previous.views.sql
  dump_definitions
  {
    printf "CREATE TABLE photoncloud_definitions (statements longblob) SELECT x'"
    cat previous.programs.sql previous.views.sql | od -An -v -tx1 | tr -d ' \n'
    echo "' statements;"
  } | sql --database="$kept"
}

# drop_definitions DATABASE
drop_definitions() {
  execute "SELECT concat('DROP ', type, ' IF EXISTS ', $(quoted "'$1'"), '.', $(quoted name)) statement FROM (
    SELECT 'EVENT' type, event_name name FROM information_schema.events WHERE event_schema = '$1'
    UNION ALL SELECT 'TRIGGER', trigger_name FROM information_schema.triggers WHERE event_object_schema = '$1'
    UNION ALL SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = '$1'
    UNION ALL SELECT 'VIEW', table_name FROM information_schema.tables WHERE table_schema = '$1' AND table_type = 'VIEW'
  ) objects"
}

# create_definitions FILE: a view needs the views that it uses, so this repeats while it creates more of them.
create_definitions() {
  previous=''
  while
    sql --force --skip-print-query-on-error --database="$database" <"$1" 2>errors >/dev/null || [ -s errors ] || return
    missing=$(grep -ac ^ERROR errors) && { [ -z "$previous" ] || [ "$missing" -lt "$previous" ]; }
  do previous=$missing; done
  ! grep -a ^ERROR errors >&2
}

moves() { echo "SELECT $3 place, concat($(quoted "'$1'"), '.', $(quoted table_name), ' TO ', $(quoted "'$2'"), '.', $(quoted table_name)) move
  FROM information_schema.tables WHERE table_schema = '$1'"; }

exchange() {
  drop_definitions $staging && drop_definitions "$database" &&
    execute "SELECT concat('RENAME TABLE ', group_concat(move ORDER BY place)) statement FROM (
      $(moves "$database" "$kept" 1) UNION ALL $(moves $staging "$database" 2) AND table_name <> 'photoncloud_restored'
      UNION ALL $(moves $staging "$kept" 3) AND table_name = 'photoncloud_restored') moves"
}

# The open transactions of the app would delay each step.
without_app() {
  "$@" &
  while kill -0 $! 2>/dev/null; do
    as_owner end_sessions "$database"
    sleep 0.1
  done
  wait $!
}

end_sessions $staging
administer "DROP USER IF EXISTS $loader" "CREATE USER $loader IDENTIFIED BY '$password'" \
  "CREATE DATABASE IF NOT EXISTS \"$database\""
trap clean_up EXIT
# The dump must leave nothing that runs once the loader has more rights: no event, and no statements in `$kept`.
grant ALL $staging
administer "REVOKE EVENT ON $pattern.* FROM $loader"
grant 'CREATE, SELECT, INSERT' "$database"
user=$staging MYSQL_PWD=$password

if ! is_kept photoncloud_restored; then
  administer "DROP DATABASE IF EXISTS $staging"
  load_tables
fi

administer "CREATE DATABASE IF NOT EXISTS \"$kept\""
grant ALL "$kept"
grant ALL "$database"
# Views and programs keep their definers.
administer "GRANT SET USER ON *.* TO $loader"

if ! is_kept photoncloud_restored; then
  is_kept photoncloud_definitions || keep_definitions
  collation=$(sql --database=$staging -e 'SELECT @@collation_database')
  without_app exchange || {
    sql --raw --database="$kept" -e 'SELECT statements FROM photoncloud_definitions' >definitions
    create_definitions definitions 2>/dev/null || true
    exit 1
  }
  sql --database="$database" -e "ALTER DATABASE COLLATE '$collation'"
fi

without_app drop_definitions "$database"
for part in programs views; do
  [ -e "$dump/$entry.$part.sql" ] || continue
  sed "s/$quote$original$quote/$quote$database$quote/g" "$dump/$entry.$part.sql" >definitions
  without_app create_definitions definitions || {
    echo "its tables are restored, but not all of its $part. The previous tables are in $kept" >&2
    exit 1
  }
done
