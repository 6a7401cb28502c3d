#!/bin/sh
# Behaves like the entrypoint of MySQL's official image. Unlike MariaDB's, that one passes MYSQL_PWD on to its first
# login.
set -e
# shellcheck source=entrypoint.sh
. /usr/local/lib/entrypoint.sh
case $1 in -*) set -- mysqld "$@" ;; esac
[ "$1" = mysqld ] || exec "$@"
for name in ROOT_PASSWORD ROOT_HOST DATABASE USER PASSWORD; do file_env "MYSQL_$name"; done
become mysql /var/lib/mysql "$@"
if [ ! -d /var/lib/mysql/mysql ]; then
  [ "$MYSQL_ROOT_PASSWORD$MYSQL_RANDOM_ROOT_PASSWORD$MYSQL_ALLOW_EMPTY_PASSWORD" ] ||
    fail 'Database is uninitialized and password option is not specified'
  [ -z "$MYSQL_RANDOM_ROOT_PASSWORD" ] || MYSQL_ROOT_PASSWORD=$(cat /proc/sys/kernel/random/uuid)
  "$@" --initialize-insecure
  "$@" --daemonize --skip-networking
  root="root@'${MYSQL_ROOT_HOST:-%}'"
  {
    echo "ALTER USER root@localhost IDENTIFIED BY '$MYSQL_ROOT_PASSWORD';"
    echo "CREATE USER $root IDENTIFIED BY '$MYSQL_ROOT_PASSWORD'; GRANT ALL ON *.* TO $root WITH GRANT OPTION;"
    [ -z "$MYSQL_DATABASE" ] || echo "CREATE DATABASE \`$MYSQL_DATABASE\`;"
    [ -z "$MYSQL_USER" ] || echo "CREATE USER '$MYSQL_USER' IDENTIFIED BY '$MYSQL_PASSWORD';"
    [ -z "$MYSQL_USER" ] || [ -z "$MYSQL_DATABASE" ] || echo "GRANT ALL ON \`$MYSQL_DATABASE\`.* TO '$MYSQL_USER';"
  } | mysql -uroot
  sql() { MYSQL_PWD=$MYSQL_ROOT_PASSWORD mysql -uroot ${MYSQL_DATABASE:+"$MYSQL_DATABASE"}; }
  init_files
  MYSQL_PWD=$MYSQL_ROOT_PASSWORD mysqladmin -uroot shutdown
fi
exec "$@"
