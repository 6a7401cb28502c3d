#!/bin/sh
# Starts the client of MariaDB as the administrator. In an app's $DATABASE it has an account with only that app's rights.
# The account stays, as the definer of what the user creates. To complete names, the client would open each view.
export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"
case $DATABASE in app_*)
  user=shell_$DATABASE password=$(printf %s "$MYSQL_PWD$DATABASE" | sha256sum | cut -c 1-64)
  mariadb -u root --loose-skip-print-query-on-error "$DATABASE" <<SQL || exit
SET sql_mode = ANSI_QUOTES;
CREATE USER IF NOT EXISTS '$user'@localhost ACCOUNT LOCK;
ALTER USER '$user'@localhost IDENTIFIED BY '$password' ACCOUNT UNLOCK;
GRANT ALL ON "$(echo "$DATABASE" | sed 's/_/\\_/g')".* TO '$user'@localhost;
SQL
  MYSQL_PWD=$password exec mariadb -u "$user" "$@" "$DATABASE"
  ;;
esac
exec mariadb -u root --skip-auto-rehash "$@" ${DATABASE:+"$DATABASE"}
