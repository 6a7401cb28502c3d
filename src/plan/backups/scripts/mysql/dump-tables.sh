#!/bin/sh -e
# Dumps the tables of a group from one moment. A transaction does not cover MyISAM, Aria or MEMORY, so a second session
# locks those tables meanwhile. If an app then waits for an exclusive lock, as with LOCK TABLES or TRUNCATE, the dump
# waits behind that app. It is then repeated with locks of its own, which also stop the writes to other tables.
# Each `DO` shows that the second session still has its locks.

lacks_snapshots="engine NOT IN ('InnoDB', 'ROCKSDB')"

stage() {
  export LC_ALL=C
  "$@" || : >"$work/failed"
}

write_tables() {
  # shellcheck disable=SC2086 # It has several options.
  { to $dumper $options --skip-triggers "$@" || : >"$work/failed"; } | stage sed G | stage fold -b -w 8000 |
    stage awk -v count=$number -v expected=$last "$(cat ./divide-tables.awk)"
}

is_waiting() {
  [ "$(sql -e "SELECT 1 FROM information_schema.processlist WHERE user = '$user' AND state LIKE 'Waiting for table%'")" ]
}

# Prints the statements of the second session.
keep_locked() {
  echo "SET group_concat_max_len = 1 << 30, lock_wait_timeout = 10;
SELECT concat('FLUSH TABLES ', group_concat($(quoted table_schema), '.', $(quoted table_name)), ' WITH READ LOCK')
  INTO @statement FROM $tables_of_group AND $lacks_snapshots;
PREPARE locking FROM @statement; EXECUTE locking; SELECT 'locked';"
  until [ -e "$work/written" ]; do
    if [ -e "$work/locked" ] && is_waiting; then
      : >"$work/failed"
      return
    fi
    echo 'DO 1;'
    sleep 0.2
  done
  echo 'DO 1;'
}

while_locked() {
  rm -f "$work/locked" "$work/written"
  keep_locked | { sql --unbuffered --skip-reconnect 2>/dev/null || : >"$work/failed"; } |
    {
      if read -r _; then
        : >"$work/locked"
        "$@"
      fi
      : >"$work/written"
    }
  [ ! -e "$work/failed" ] || {
    rm "$work/failed"
    return 1
  }
}

# Prints the options that keep the dump program from opening the views. It compares names as Latin-1 without case, so
# a view stays if its option would also leave out a table.
list_ignored() {
  sql --raw -e "SELECT concat('--ignore-table=', name) FROM (
  SELECT BINARY concat(table_schema, '.', table_name) name FROM $tables_of_group AND table_type = 'VIEW'
) views WHERE NOT locate(char(10), name) AND convert(name USING latin1) NOT IN (
  SELECT convert(BINARY concat(table_schema, '.', table_name) USING latin1) FROM $tables_of_group AND table_type <> 'VIEW')"
}

repeat_with_locks() {
  : >"$work/repeated"
  if [ "$locked" = 1 ]; then
    write_tables --lock-tables "$@"
  elif [ "$owner" = root ]; then
    write_tables --lock-all-tables "$@"
  else
    write_tables --lock-tables "$@"
    warn "its databases are from different moments, because only root can lock their MyISAM, Aria or MEMORY tables together"
  fi
}

dump_tables() {
  tables_of_group="information_schema.tables WHERE hex(table_schema) IN ($schemas)"
  list_ignored >"$work/views"
  set -- --databases "$@"
  while IFS= read -r option; do set -- "$option" "$@"; done <"$work/views"

  locked=$(sql -e "SELECT if(sum($lacks_snapshots), count(DISTINCT hex(table_schema)), 0) FROM $tables_of_group")
  if [ "$locked" = 0 ]; then
    write_tables --single-transaction "$@"
  elif ! while_locked write_tables --single-transaction "$@"; then
    repeat_with_locks "$@"
  fi
  [ ! -e "$work/failed" ]
}
