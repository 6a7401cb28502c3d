#!/bin/sh -e
# Lets the clients of MariaDB or MySQL log in as the administrator.

either() {
  found=$(value "MARIADB_$1")
  printf %s "${found:-$(value "MYSQL_$1")}"
}

user=root MYSQL_PWD=$(either ROOT_PASSWORD)
# With a random password for root, only the app's user is known.
[ -z "$(either RANDOM_ROOT_PASSWORD)" ] || user=$(either USER) MYSQL_PWD=$(either PASSWORD)

client=mariadb dumper=mariadb-dump
# shellcheck disable=SC2034 # Only a dump needs the dumper.
command -v mariadb-dump >/dev/null || client=mysql dumper=mysqldump

# Only our clients get MYSQL_PWD: MySQL's entrypoint would send it in its first login, before root has a password.
to() {
  program=$1
  shift
  MYSQL_PWD=$MYSQL_PWD $program --host=127.0.0.1 --port="$port" --user="$user" --max-allowed-packet=1G "$@"
}

sql() { to $client --binary-mode --comments --batch --skip-column-names --default-character-set=binary "$@"; }
