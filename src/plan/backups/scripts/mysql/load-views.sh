#!/bin/sh -e
# Creates the views and programs of a load.

# MariaDB calls the deterministic functions of a view with the rights of the session that creates the view, or that
# grants one of its columns. So meanwhile no routine is deterministic, and each runs as an account that may only call
# others: a function in a package is deterministic by its text. The file `resume` undoes this. MySQL 8 calls
# none, and lacks this table.
suspend_routines() {
  : >resume
  has_table=$(sql -e "SHOW TABLES IN mysql LIKE 'proc'")
  [ "$has_table" ] || return 0
  accounts="$(account 0), $accounts"
  sql >resume <<SQL
SELECT concat('UPDATE mysql.proc SET is_deterministic = ', quote(is_deterministic), ', security_type = ', quote(security_type),
  ', definer = _utf8 x', quote(hex(definer)), ' WHERE db = _utf8 x', quote(hex(db)), ' AND name = _utf8 x', quote(hex(name)),
  ' AND type = ', quote(type), ';') FROM mysql.proc;
CREATE USER $(account 0) IDENTIFIED BY '$password'; GRANT EXECUTE ON *.* TO $(account 0);
UPDATE mysql.proc SET is_deterministic = 'NO', security_type = 'DEFINER', definer = 'photoncloud_load0@127.0.0.1';
SQL
}

# A view needs the views that it uses, and their definers need their privileges on single tables and views. So this
# repeats both while that creates more views.
# MariaDB evaluates parts of a view when it creates it, so the views of each database have a time limit.
is_stalled() { true; }
run_file() { sql --force --database="$name" <"$file"; }

views() {
  if [ ! -e $number.late ]; then
    attempt $((stall_limit + $(wc -l <"$file") / 10)) run_file
    cat stderr >&2
    [ "$has_timed_out" ] || return 0
    end_sessions photoncloud_load
    echo "ERROR: timed out after $seconds seconds" >$number.late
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
  previous=''
  while missing=$(try_views | grep -ac ^ERROR) && { [ -z "$previous" ] || [ "$missing" -lt "$previous" ]; }; do previous=$missing; done
}
