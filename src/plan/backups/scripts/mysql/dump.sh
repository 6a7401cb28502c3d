#!/bin/sh -e
# Dumps MariaDB or MySQL: the accounts into `users.sql`, and line N of `databases` into `N.grants.sql`, `N.tables.sql`,
# `N.programs.sql` and `N.views.sql` (ADR 48).
# Guarantees: the tables of databases with the same authors are from one moment. MariaDB calls functions when it opens
# a view, so a dump opens none as the administrator. A database whose tables fail is left out.
. ../common.sh
. ../begin-dump.sh
. ../attempt.sh
. ../pause.sh

begin_dump mariadb-dump mysqldump
. ./login.sh
work=$(mktemp -d)
cd "$dump"
. ./statements.sh
. ./reader.sh
. ./dump-tables.sh
. ./dump-definitions.sh

# Besides a lock, the function of a view can stall a dump, in any state. So only the growth of the files counts.
is_stalled() {
  # shellcheck disable=SC2012 # It reads only the sizes.
  previous=$size size=$(ls -ln "$dump" "$work" | awk '{ sum += $5 } END { printf "%.0f", sum / 4096 }')
  [ "$size" = "$previous" ]
}

# has OPTION: checks whether the dump program knows an option.
has() { grep -q -e "^ *$1[ =[]" "$work/help"; }

warn() { printf '%s\n' "$1" >>"$work/warnings"; }

# With skip-name-resolve, MariaDB ignores an account with a host name, and cannot show it (errors 1133 and 1141). The
# dump must not grant it a role, which would create it without a password.
dump_accounts() {
  # shellcheck disable=SC2086 # `common` has several options.
  if [ "$user" != root ]; then
    :
  elif has --system; then
    to $dumper --system=users,plugins,udfs,servers --insert-ignore --force >users.sql 2>"$work/errors" || {
      code=$?
      sed -n "s/.*'SHOW CREATE USER \(.*\)': .*(1133)$/ \1 /p" "$work/errors" >"$work/ignored"
      ! grep -aviE '\((1133|1141)\)$|^warning' "$work/errors" >&2 && [ $code = 2 ] && [ -s "$work/ignored" ] || exit 1
      grep -avFf "$work/ignored" users.sql >"$work/users"
      cat "$work/users" >users.sql
    }
  else to $dumper $common --single-transaction --databases mysql >users.sql; fi
}

choose_history() {
  if has '\(-H, \)*--dump-history'; then
    by_transaction=$(sql -e "SELECT concat(table_schema, '.', table_name) FROM information_schema.columns
    WHERE hex(table_schema) IN ($schemas) AND generation_expression = 'ROW START' AND data_type = 'bigint' LIMIT 1")
    [ "$by_transaction" ] || options="$options --dump-history"
    [ -z "$by_transaction" ] || warn "it lacks the history of tables, because mariadb-dump refuses that of $by_transaction"
  fi
}

# A transaction does not keep the tables from being dropped, renamed or altered before the dump reaches them. MySQL
# keeps a table's time through the last two, so its counters of these statements count as well.
list_tables() {
  sql -e "SELECT hex(table_schema), hex(table_name), create_time FROM information_schema.tables
    WHERE hex(table_schema) IN ($schemas) ORDER BY 1, 2"
  [ "$client" = mariadb ] || sql -e "SHOW GLOBAL STATUS WHERE variable_name IN ('Com_alter_table', 'Com_rename_table')"
}

# Dumps the given databases, from the number after `$number` on. The group `$last_paused` outlasts the pause. It
# leaves the file `moved` if its tables may be from a later moment.
dump_group() {
  options=$common last=$((number + $#))
  become_reader "$@"
  choose_history
  [ "$group" != "$last_paused" ] || list_tables >"$work/tables"
  rm -f "$work/repeated"
  dump_tables "$@"
  for name; do
    number=$((number + 1))
    dump_definitions
  done

  [ "$group" = "$last_paused" ] || return 0
  list_tables >"$work/tables-after"
  [ ! -e "$work/repeated" ] && [ "$(cat "$work/tables")" = "$(cat "$work/tables-after")" ] || : >"$work/moved"
}

$dumper --help >"$work/help"
# LOCK TABLES in a load would keep a table from using its sequence.
common='--hex-blob --no-tablespaces --skip-comments --skip-add-locks'
if has --set-gtid-purged; then common="$common --set-gtid-purged=OFF"; fi

replace_reader
await_pause
dump_accounts

# Databases with the same authors form a group, which has its own account and sessions: even a function that runs as
# its definer can change the settings of the session.
authors=0
[ "$user" != root ] || authors="$(cat ./authors.sql)"
# Prints `GROUP HEX NAME` for each database. A name with a line break could forge a line, so it fails the dump.
sql --raw -e "SET group_concat_max_len = 1 << 30;
SELECT concat_ws(' ', $authors, hex(schema_name), replace(schema_name, char(10), '?')) line FROM information_schema.schemata
  WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY line" >"$work/groups"

# The groups with a database of the paused stack come first. The pause lasts until the last of them has begun.
paused_groups=$(while IFS= read -r line; do
  ! needs_pause "${line#* * }" || echo "${line%% *}"
done <"$work/groups" | uniq)
last_paused=$(echo "$paused_groups" | tail -n 1)
all_groups=$(echo "$paused_groups" | cat - "$work/groups" | awk '!seen[$1]++ { print $1 }')
[ "$last_paused" ] || {
  end_pause
  confirm_instant
}

: >databases
number=0
for group in $all_groups; do
  grep -a "^$group " "$work/groups" >"$work/group"
  schemas=$(awk '{ printf "%s\047%s\047", (NR > 1 ? "," : ""), $2 }' "$work/group")
  cut -d ' ' -f 3- "$work/group" >"$work/names"
  cat "$work/names" >>databases
  set --
  while IFS= read -r name; do set -- "$@" "$name"; done <"$work/names"

  if [ "$group" = "$last_paused" ]; then
    {
      await_data $((number + 1)).tables.sql $$
      end_pause
    } &
    watcher=$!
  fi

  rm -f "$work/failed"
  attempt $stall_limit dump_group "$@"
  [ -z "$error" ] || end_sessions photoncloud_dump

  for name; do
    number=$((number + 1))
    if [ "$error" ]; then
      rm -f $number.*
      # This takes the place of its tables, so that each load reports the database.
      echo "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the dump lacks it';" >$number.tables.sql
      leave_out "$name"
    elif grep -aq '^CREATE TABLE' $number.tables.sql; then loaded; fi
  done

  if [ "$group" = "$last_paused" ]; then
    wait "$watcher"
    [ -e "$work/moved" ] || confirm_instant
  fi
done

[ ! -e "$work/warnings" ] || while read -r warning; do failed "$warning"; done <"$work/warnings"
replace_reader
report_failures
