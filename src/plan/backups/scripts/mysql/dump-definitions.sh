#!/bin/sh -e
# Dumps what the database `$name` has beside its tables: programs, views, and its use of other databases' sequences.

prepares=$(sql -e "PREPARE probe FROM 'DROP EVENT IF EXISTS mysql.probe'; SELECT version() LIKE '%MariaDB%'" 2>/dev/null || echo 0)

# A random delimiter of statements.
end=@$(cut -c 1-2,25- /proc/sys/kernel/random/uuid)
show_create="concat('SELECT ''', type, '''$end SHOW CREATE ', type, ' ', $(quoted name), '$end')"

# is_current COLUMN: prints SQL that compares a column with the current database. The first comparison limits the
# search, but may ignore case.
is_current() { echo "$1 = database() AND hex($1) = hex(database())"; }

# Prints the statements that let a loader use the sequences of other databases in its defaults. A placeholder serves
# until the sequence's own database is loaded. Text between quotes does not count: an app could name any sequence
# there.
# The search must not wait for the tables of other apps.
list_grants() {
  sql --init-command='SET lock_wait_timeout = 0' --database="$name" -e "SELECT DISTINCT concat('EXECUTE IMMEDIATE 0x', hex(concat('CREATE DATABASE IF NOT EXISTS ', home)),
  '; EXECUTE IMMEDIATE 0x', hex(concat('CREATE SEQUENCE IF NOT EXISTS ', home, '.', name)),
  '; EXECUTE IMMEDIATE 0x', hex(concat('GRANT SELECT, INSERT ON ', home, '.', name, ' TO photoncloud_load$number@''127.0.0.1''')), ';')
FROM information_schema.columns, (
  SELECT concat($(quoted table_schema)) home, concat($(quoted table_name)) name FROM information_schema.tables
  WHERE table_type = 'SEQUENCE' AND hex(table_schema) NOT IN (hex(database()), hex('mysql'), hex('sys'))
) sequences WHERE $(is_current table_schema)
  AND locate(BINARY concat('val(', home, '.', name, ')'), regexp_replace(column_default, '(?s)''.*''', ' '))"
}

# show QUERY: runs the statements that a query prints. The server's init_connect applies to the reader, and often sets
# another character set.
show() {
  sql --raw --database="$name" -e "$1" >"$work/statements"
  sql --database="$name" --delimiter="$end" --init-command="SET sql_mode = '', NAMES binary" <"$work/statements"
}

# Prints the rows of SHOW CREATE. That of a program follows a line with its type. Views share one such line, because
# their functions can change how the session prints it.
show_definitions() {
  # Only the administrator may read the routines of other definers, which opens no view.
  as_owner show "SELECT $show_create FROM (
    SELECT routine_type type, routine_name name FROM information_schema.routines WHERE $(is_current routine_schema)
  ) objects ORDER BY type"

  # A search by `trigger_schema` would wait for the tables of all databases.
  show "SELECT $show_create FROM (
    SELECT action_order place, 'TRIGGER' type, trigger_name name FROM information_schema.triggers WHERE $(is_current event_object_schema)
    UNION ALL SELECT 0, 'EVENT', event_name FROM information_schema.events WHERE $(is_current event_schema)
  ) objects ORDER BY type DESC, place"

  echo VIEW
  show "SELECT concat('SHOW CREATE VIEW ', $(quoted table_name), '$end') FROM information_schema.tables
    WHERE table_type = 'VIEW' AND $(is_current table_schema)"
}

dump_definitions() {
  collation=$(sql --database="$name" -e 'SELECT @@collation_database')
  ! grep -aq "^  $quote.* DEFAULT .*val($quote" $number.tables.sql || list_grants >$number.grants.sql
  show_definitions >"$work/rows"
  LC_ALL=C awk -F '\t' -v number=$number -v collation="$collation" -v prepares="$prepares" -v end="$end" \
    "$(cat ./write-definitions.awk)" "$work/rows"
}
