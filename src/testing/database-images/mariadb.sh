#!/bin/sh
# Behaves like the entrypoint of MariaDB's official image.
set -e
# shellcheck source=entrypoint.sh
. /usr/local/lib/entrypoint.sh
case $1 in -*) set -- mariadbd "$@" ;; esac
[ "$1" = mariadbd ] || [ "$1" = mysqld ] || exec "$@"
for name in ROOT_PASSWORD ROOT_HOST RANDOM_ROOT_PASSWORD DATABASE USER PASSWORD; do
  file_env "MYSQL_$name"
  file_env "MARIADB_$name" "$(eval printf %s \"\$MYSQL_$name\")"
done
become mysql /var/lib/mysql "$@"
if [ ! -d /var/lib/mysql/mysql ]; then
  [ "$MARIADB_ROOT_PASSWORD$MARIADB_RANDOM_ROOT_PASSWORD$MARIADB_ALLOW_EMPTY_ROOT_PASSWORD$MYSQL_ALLOW_EMPTY_PASSWORD" ] ||
    fail 'Database is uninitialized and password option is not specified'
  [ -z "$MARIADB_RANDOM_ROOT_PASSWORD" ] || MARIADB_ROOT_PASSWORD=$(cat /proc/sys/kernel/random/uuid)
  mariadb-install-db --datadir=/var/lib/mysql --auth-root-authentication-method=normal --skip-name-resolve --skip-test-db
  "$@" --skip-networking &
  until MYSQL_PWD='' mariadb -uroot -e 'SELECT 1' >/dev/null 2>&1; do kill -0 $! && sleep 0.1 || exit 1; done
  check=$(cat /proc/sys/kernel/random/uuid)
  (umask 077; printf '[mariadb-client]\nuser=healthcheck\npassword=%s\n' "$check" >/var/lib/mysql/.my-healthcheck.cnf)
  text() { printf "'%s'" "$(printf %s "$1" | sed "s/[\\\\']/\\\\&/g")"; }
  root="root@'${MARIADB_ROOT_HOST:-%}'"
  {
    echo "DROP USER IF EXISTS root@'127.0.0.1', root@'::1', root@'$(hostname)';"
    for host in localhost 127.0.0.1 ::1; do echo "CREATE USER healthcheck@'$host' IDENTIFIED BY '$check';"; done
    printf 'GRANT ALL ON *.* TO %s IDENTIFIED BY %s WITH GRANT OPTION;\n' "$root" "$(text "$MARIADB_ROOT_PASSWORD")"
    printf 'ALTER USER root@localhost IDENTIFIED BY %s;\n' "$(text "$MARIADB_ROOT_PASSWORD")"
    [ -z "$MARIADB_DATABASE" ] || echo "CREATE DATABASE \`$MARIADB_DATABASE\`;"
    [ -z "$MARIADB_USER" ] || printf 'CREATE USER %s IDENTIFIED BY %s;\n' "$(text "$MARIADB_USER")" "$(text "$MARIADB_PASSWORD")"
    [ -z "$MARIADB_USER" ] || [ -z "$MARIADB_DATABASE" ] || echo "GRANT ALL ON \`$MARIADB_DATABASE\`.* TO '$MARIADB_USER';"
  } | MYSQL_PWD='' mariadb -uroot
  sql() { MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot ${MARIADB_DATABASE:+"$MARIADB_DATABASE"}; }
  init_files
  kill $!
  wait $!
fi
exec "$@"
