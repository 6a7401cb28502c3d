#!/bin/sh -e
# Keeps the superuser from objects that an app has put in the place of others: the owner of a schema can drop or rename
# all in it. With `$has_clients`, apps can reach the server, so the database is closed outside of the steps in which
# apps may act.

printf '%s\n' "$(cat ./close.sql)" >close

end_sessions() { sql -c "$(cat ./end-sessions.sql)"; }

admit() { [ -z "$has_clients" ] || sql -f reopen; }

expel() {
  [ "$has_clients" ] || return 0
  sql -f close || return
  while
    sessions=$(end_sessions) || return
    [ "$sessions" ]
  do sleep 0.1; done
}

begin() {
  [ "$has_clients" ] || return 0
  expel && planted=$(sql -c "SELECT 1 FROM pg_shdepend WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) LIMIT 1") || return
  [ -z "$planted" ] || {
    echo 'error: an app has created objects in it before the load' >&2
    return 1
  }
}

read_names() {
  previous_names=$names
  names=$(sql -c "$(cat ./list-superusers-names.sql)")
}

names_are_kept() {
  read_names || return
  [ "$names" = "$previous_names" ] ||
    {
      echo "error: an app has replaced a superuser's object during the load" >&2
      return 1
    }
}

# Runs a step whose failure stops the load of this database.
must() {
  [ -z "$is_stopped" ] || return 0
  "$@" </dev/null >/dev/null 2>>errors || is_complete='' is_stopped=1
}

# Runs a step in which apps may act, and stops the load if a superuser's object has changed.
with_apps() {
  must read_names
  must admit
  [ "$is_stopped" ] || "$@"
  have_apps_acted=1
  must expel
  must names_are_kept
}

# After apps have acted, an error stops the load: the superuser may have found a name in use.
as_superuser() { if [ "$have_apps_acted" ]; then must restore "$1" --exit-on-error; else try restore "$1"; fi; }
