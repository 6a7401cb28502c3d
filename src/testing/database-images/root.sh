#!/usr/bin/env bash
# NAME: prints an archive with the root file system of a database's image, from this machine's programs and their
# libraries.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
cd "$root"
chmod 755 .
mkdir -p bin etc run usr/bin usr/local/bin usr/local/lib var docker-entrypoint-initdb.d
mkdir -m 1777 tmp var/tmp
ln -s ../run var/run

missing() {
  echo 'a package is missing: run `e2e/setup.sh all` as root, as `make test-real` does' >&2
  exit 1
}

case $1 in
  postgres)
    user=postgres packages=(postgresql-15 postgresql-client-15) directories=(run/postgresql var/lib/postgresql/data)
    ;;
  mariadb)
    user=mysql packages=(mariadb-server-core mariadb-client-core) directories=(run/mysqld var/lib/mysql)
    [[ -e /usr/bin/mariadb-dump ]] || missing
    extra=/usr/bin/mariadb-dump$'\n'/usr/bin/mariadb-admin
    mkdir etc/mysql
    printf '[mariadbd]\ndatadir=/var/lib/mysql\nskip-name-resolve\ninnodb_log_file_size=8M\n' >etc/mysql/my.cnf
    cat >usr/local/bin/healthcheck.sh <<<'#!/bin/sh
exec mariadb --defaults-extra-file=/var/lib/mysql/.my-healthcheck.cnf --host=127.0.0.1 --execute "SELECT 1"'
    ;;
  mysql)
    user=mysql packages=() directories=(run/mysqld var/lib/mysql)
    prefix=$(realpath "$(dirname "$("$here/../../../e2e/conda.sh" mysql)")/..")
    extra=$(find "$prefix"/bin/mysql{,d,admin,dump} "$prefix/share/mysql")
    ln -s "$prefix"/bin/mysql{,d,admin,dump} usr/bin/
    printf '%s\n' '[mysqld]' datadir=/var/lib/mysql skip-name-resolve innodb_redo_log_capacity=8M socket=/run/mysqld/mysqld.sock \
      character_set_server=utf8mb4 collation_server=utf8mb4_0900_ai_ci '[client]' socket=/run/mysqld/mysqld.sock >etc/my.cnf
    ;;
  redis)
    user=redis packages=(redis-server redis-tools) directories=(data)
    ;;
esac

listed=$(dpkg --listfiles "${packages[@]}" gosu bash) || missing
files=$(grep -E '^/(usr|bin|var/cache)/' <<<"$listed"$'\n'"${extra:-}" | grep -vE '/(doc|man|locale|bitcode|systemd)/|llvmjit')
libraries=$({ grep -E '/s?bin/|\.so$' <<<"$files" | xargs ldd 2>/dev/null || true; } | grep -oP '/\S+(?= \(0x)' | xargs realpath --no-symlinks | sort -u)
tar --create --dereference --hard-dereference --no-recursion --ignore-failed-read --files-from - <<<"$files"$'\n'"$libraries" 2>/dev/null | tar --extract
cp "$(command -v busybox)" bin/
for command in $(bin/busybox --list); do [[ -e bin/$command ]] || ln -s busybox "bin/$command"; done
ln -s /bin/env usr/bin/env
install -m 755 "$here/$1.sh" usr/local/bin/docker-entrypoint.sh
cp "$here/entrypoint.sh" usr/local/lib/
chmod 755 usr/local/bin/*
printf '%s\n' root:x:0:0::/tmp:/bin/sh "$user:x:999:999::/tmp:/bin/sh" >etc/passwd
printf '%s\n' root:x:0: "$user:x:999:" >etc/group
install -d -o 999 -g 999 -m 1777 "${directories[@]}"
tar --create --numeric-owner .
