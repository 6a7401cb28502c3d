#!/bin/sh -e
# Logs in as a new account that reads only the given databases, and calls no function. REFERENCES shows it the names of
# other sequences. The next dump drops an account that a failure has left. These changes must reach neither the binary
# log nor the other members of Galera, whose dumps use the same name.
# MySQL with super_read_only creates no account; since version 8, it calls no function when it opens a view.

owner=$user owner_password=$MYSQL_PWD reader="photoncloud_dump@'127.0.0.1'"

as_owner() (
  user=$owner MYSQL_PWD=$owner_password
  "$@"
)

is_frozen=$(sql -e "SELECT 1 FROM DUAL WHERE @@super_read_only AND @@version NOT LIKE '5.%'" 2>/dev/null || true)
unreplicated='SET sql_log_bin = 0'
! sql -e 'SET wsrep_on = OFF' 2>/dev/null || unreplicated="$unreplicated, wsrep_on = OFF"
has_reader() { [ "$owner" = root ] && [ -z "$is_frozen" ]; }

replace_reader() {
  ! has_reader || printf '%s;\n' "$unreplicated" "DROP USER IF EXISTS $reader" "$@" | as_owner sql --default-character-set=utf8mb4
}

become_reader() {
  has_reader || return 0
  user=photoncloud_dump MYSQL_PWD=Aa1-$(cat /proc/sys/kernel/random/uuid)
  for name; do
    quote_name
    shift
    set -- "$@" "GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES ON $pattern.* TO $reader"
  done
  replace_reader "CREATE USER $reader IDENTIFIED BY '$MYSQL_PWD'" "GRANT REFERENCES, RELOAD ON *.* TO $reader" "$@"
}
