#!/bin/sh -e
# Loads the files of `dump.sh` into a new MariaDB or MySQL (ADR 48).
# Guarantees: during a load no function has any rights. It gives no text of a user to the administrator's client as a
# script. A database whose tables fail is left out.
. ./server.sh

work=$(mktemp -d)
cd "$work"
password=$(cat /proc/sys/kernel/random/uuid)
. ../attempt.sh
. ./statements.sh
. ./load-tables.sh
. ./load-views.sh

account() { echo "photoncloud_load$1@'127.0.0.1'"; }
administer() { sql --default-character-set=utf8mb4 "$@"; }
has_grants() { grep -aqs '^CREATE USER' "$dump/users.sql"; }

# Loads the accounts. That happens twice: definers must exist before their programs, and tables before the privileges on
# them. Only root@localhost may grant PROXY (error 1698), and MariaDB keeps privileges on dropped objects (1054, 1146,
# 1305).
users() {
  administer --force "$@" <users 2>errors >/dev/null || true
  ! grep -a ^ERROR errors | grep -avE '^ERROR (1054|1146|1305|1698) ' >&2 || exit 1
}

# MariaDB's image keeps the password of its health check in a file.
check=$(sed -n 's/^password=//p' "$(sql -e 'SELECT @@datadir')/.my-healthcheck.cnf" 2>/dev/null || true)
# No event may run: it could replace a suspended routine.
[ "$(sql -e 'SELECT @@event_scheduler')" != ON ] || sql -e 'SET GLOBAL event_scheduler = OFF'

: >users
[ ! -e "$dump/users.sql" ] || cat "$dump/users.sql" >users
# Only accounts that are dumped as tables need this, which would hide an account with a host name from the second load.
has_grants || echo 'FLUSH PRIVILEGES;' >>users
# The accounts may change the password of root, so an administrator of our own continues. It lacks FILE, because a view
# could probe any file with load_file(); so only the first load has the global privileges.
echo "SET GLOBAL max_allowed_packet = 1073741824;
  CREATE USER $(account) IDENTIFIED BY '$password'; GRANT ALL ON *.* TO $(account) WITH GRANT OPTION;
  REVOKE FILE ON *.* FROM $(account);" >>users
users --host=localhost --protocol=socket --socket="$(sql -e 'SELECT @@socket')"
user=photoncloud_load MYSQL_PWD=$password accounts=$(account)
! has_grants || grep -av '^GRANT [A-Z ,_]* ON \*\.\* TO ' "$dump/users.sql" >users

# MySQL has a binary log by default, and then refuses most functions.
sql -e 'SET GLOBAL log_bin_trust_function_creators = 1' 2>/dev/null || true

for step in tables retries programs views; do
  part=$step
  [ "$step" != retries ] || part=tables
  if [ $part = views ]; then
    suspend_routines
    create_views
  fi
  number=0
  while IFS= read -r name; do
    file=$dump/$((number += 1)).$part.sql
    [ -e "$file" ] && [ ! -e "$number.absent" ] && { [ "$step" != retries ] || [ -e "$number.retry" ]; } || continue
    $part <"$file" >/dev/null 2>errors && ! grep -aq ^ERROR errors && continue
    if will_retry; then
      : >"$number.retry"
      continue
    fi

    state="without some of its $part" outcome=''
    if [ $part = tables ]; then
      : >"$number.absent"
      state='left out' outcome="missing $name"
    fi
    if [ "$step" = tables ] && grep -aq '^ERROR 114[26] ' errors; then outcome="untrusted $name"; fi
    failed "the database $name is $state: $(grep -a ^ERROR errors | tail -n 1)" "$outcome"
  done <"$dump/databases"
done

while [ "$number" -gt 0 ]; do
  [ -e "$number.absent" ] || ! grep -aq '^CREATE TABLE' "$dump/$number.tables.sql" || loaded
  number=$((number - 1))
done

if has_grants; then users; fi
sql <resume
[ -z "$check" ] || for host in localhost 127.0.0.1 ::1; do echo "ALTER USER IF EXISTS healthcheck@'$host' IDENTIFIED BY '$check';"; done | sql
sql -e "DROP USER $accounts"
end_load
