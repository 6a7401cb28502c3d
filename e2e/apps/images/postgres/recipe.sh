# PostgreSQL 17 of Debian 13.
# shellcheck shell=bash
: "${databases:?}"
add_debian trixie postgresql-17 gosu
add_user postgres 999 /var/lib/postgresql
install -d -o 999 -g 999 -m 1777 var/lib/postgresql{,/data} run/postgresql
mkdir docker-entrypoint-initdb.d
install "$databases/postgres.sh" usr/local/bin/docker-entrypoint.sh
cp "$databases/entrypoint.sh" usr/local/lib/
