#!/bin/sh -e
# Loads the files of `dump.sh` into a running PostgreSQL.
# Guarantees: the superuser runs an app's code only if a superuser's object uses it, or if its database is trusted. A
# scratch server with a trusted database gets no other one. A database that fails accepts only superusers.

work=$(mktemp -d)
cd "$work"
password=$(cat /proc/sys/kernel/random/uuid)
secret_entry='^[0-9; ]*(USER MAPPING|((COMMENT|SECURITY LABEL) - )?SUBSCRIPTION) '
. ../postgres/guard-superuser.sh
. ../postgres/load-list.sh

# The image may have created roles. The superuser keeps its present password until the end.
load_roles() {
  sql -o existing -c "SELECT format('CREATE ROLE %I;', rolname) FROM pg_roles"
  : >superuser
  : >settings
  LC_ALL=C awk "$(cat ./divide-globals.awk)" existing "$dump/globals.sql"
  sql -o /dev/null -f globals
  sql -o /dev/null --set ON_ERROR_STOP=0 --echo-errors -f settings 2>errors
  ! refused=$(grep -am 1 'STATEMENT: ' errors) ||
    failed "a role lacks a setting that does not load: $(printf %.200s "${refused#*STATEMENT:  }")"
  sql -F ' ' -o roles -c 'SELECT CASE WHEN rolsuper THEN 0 ELSE oid END, rolname FROM pg_roles'
}

# Creates the database, and sets `encoding` to that of its archive. Version 2.0.0 took the owner's settings, of which
# two together can make statements of a text.
create() {
  pg_restore --create --list --file=contents "$dump/$oid.dump" &&
    LC_ALL=C awk -v hasSecrets="$has_secrets" -v secretEntry="$secret_entry" "$(cat ./divide-contents.awk)" roles contents >lists &&
    pg_restore --create --use-list=first --file=database "$dump/$oid.dump" || return
  encoding=$(LC_ALL=C sed -n "s/^SET client_encoding = '\(.*\)';$/\1/p" database | head -n 1)
  LC_ALL=C sed -E '1,/^\\connect /{/^CREATE DATABASE (postgres|template1) /d;}' database >create && sql -f create || return

  [ -z "$is_trusted" ] && grep -am 1 '^SET standard_conforming_strings' database | grep -q off || return 0
  [ "$(PGDATABASE=$name sql -c 'SHOW server_encoding')" = "$encoding" ] ||
    {
      echo "error: its dump is unsafe, with standard_conforming_strings off and the client_encoding $encoding" >&2
      return 1
    }
}

# A database is complete without statistics, which autovacuum collects later.
analyze() { sql -c ANALYZE 2>/dev/null || true; }

refresh() {
  try in_time restore deferred
  [ "$is_stopped" ] || try in_time analyze
}

# Changes a setting of the database if it has TimescaleDB, which must not act on its tables during a load.
timescale() {
  ! grep -q '^[0-9; ]*EXTENSION - timescaledb $' contents || echo "ALTER DATABASE :\"name\" $1" | sql --set "name=$name"
}

secrets() {
  [ "$has_secrets" ] || return 0
  pg_restore --list "$dump/$oid.dump.secrets" | grep -E "$secret_entry" >hidden
  pg_restore --no-password --dbname=application_name=pg_restore --use-list=hidden "$dump/$oid.dump.secrets"
}

load_roles

only=''
[ -z "$is_scratch" ] || only=$trusted
[ -z "$only" ] || cut -d ' ' -f 2- "$dump/databases" | grep -qaxF -e "$only"

while IFS= read -r line; do
  oid=${line%% *} name=${line#* }
  [ -z "$only" ] || [ "$name" = "$only" ] || continue
  [ -e "$dump/$oid.dump" ] || {
    failed "the database $name is left out: the dump lacks it" "missing $name"
    continue
  }

  is_trusted=''
  ! trusts "$name" || is_trusted=1
  has_secrets=''
  [ ! -e "$dump/$oid.dump.secrets" ] || has_secrets=1
  is_complete=1 is_stopped='' have_apps_acted='' has_timed_out='' encoding=''
  rm -f list* deferred last hazards
  : >errors
  : >lists
  start_clock

  must create
  export PGDATABASE="$name" PGCLIENTENCODING="$encoding"
  must begin
  must timescale 'SET timescaledb.restoring = on'
  while read -r list owner kind; do
    load_list "$list"
    [ "$is_stopped" ] || try restore "$list.acl"
  done <lists
  try timescale 'RESET timescaledb.restoring'
  must secrets
  with_apps refresh
  as_superuser last
  must admit
  PGDATABASE=postgres
  unset PGCLIENTENCODING

  if [ "$is_complete" ]; then
    ! grep -q '^[0-9]*; 1259 [0-9]* TABLE ' contents || case $name in template*) ;; *) loaded ;; esac
    continue
  fi

  outcome=untrusted
  [ -z "$is_trusted$has_timed_out" ] || outcome=missing
  failed "the database $name is incomplete, and accepts only superusers: $(grep -im 1 error: errors || head -n 1 errors)" "$outcome $name"
  # A scratch server counts a failed database as loaded, so that its verification can retry it with trust.
  [ -z "$is_scratch" ] || loaded
  printf '%s\n' "SELECT format('ALTER DATABASE %I CONNECTION LIMIT 0', datname) FROM pg_database WHERE datname = :'name' \gexec" |
    sql --set "name=$name"
done <"$dump/databases"

sql -f superuser
