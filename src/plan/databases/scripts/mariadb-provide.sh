#!/bin/sh -e
# Creates $DATABASE on $SERVER, and lets exactly the logins in /run/secrets/logins use it. Runs under `sh -e`.
# In a GRANT, an underscore matches any character.
# Stored in the records of jobs: see `stored-scripts.test.ts` before you change more than a comment.
# shellcheck disable=SC1007 # Empty values are meant.
export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"
via= or=
while read -r _ password; do via="$via $or mysql_native_password USING PASSWORD('$password')" or=OR; done </run/secrets/logins
mariadb -h "$SERVER" -u root --loose-skip-print-query-on-error <<SQL
SET sql_mode = ANSI_QUOTES;
CREATE DATABASE IF NOT EXISTS "$DATABASE";
CREATE USER IF NOT EXISTS '$DATABASE' ACCOUNT LOCK;
ALTER USER '$DATABASE' IDENTIFIED VIA $via ACCOUNT UNLOCK;
GRANT ALL ON "$(echo "$DATABASE" | sed 's/_/\\_/g')".* TO '$DATABASE';
SQL
