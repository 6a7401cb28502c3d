# MariaDB 11 of Debian 13.
# shellcheck shell=bash
: "${databases:?}"
add_debian trixie mariadb-server-core mariadb-client gosu
add_user mysql 999 /var/lib/mysql
install -d -o 999 -g 999 -m 1777 var/lib/mysql run/mysqld
mkdir docker-entrypoint-initdb.d
printf '%s\n' '[mariadbd]' datadir=/var/lib/mysql skip-name-resolve >etc/mysql/my.cnf
install "$databases/mariadb.sh" usr/local/bin/docker-entrypoint.sh
cp "$databases/entrypoint.sh" usr/local/lib/
