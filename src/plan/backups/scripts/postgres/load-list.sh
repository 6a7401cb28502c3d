#!/bin/sh -e
# Loads one list of `divide-contents.awk`, with no more rights than its owner has.
. ../attempt.sh

# Input: the time that the code of an app gets. That code may never return, which looks like a slow index. So a database
# has a fixed time, and a second for each so many bytes of its archive.
: "${base_limit:?}" "${bytes_per_second:?}"

printf '%s\n' "$(cat ./lend.sql)" >lend
count=$(grep -acvE '^[0-9]+ (postgres|template1)$' "$dump/databases" || true)

# Runs a step whose failure leaves the database incomplete.
try() { "$@" </dev/null >/dev/null 2>>errors || is_complete=''; }

restore() {
  [ ! -s "$1" ] ||
    pg_restore --no-password --no-tablespaces --dbname=application_name=pg_restore --use-list "$@" "$dump/$oid.dump"
}

# A single database delays no other, so it has no time limit.
is_stalled() { [ "$count" -gt 1 ]; }

start_clock() { allowed=$((base_limit + $(stat -Lc %s "$dump/$oid.dump") / bytes_per_second)) remaining=$allowed; }

# Runs a step that runs an app's code, within the remaining time of its database.
in_time() {
  began=$(date +%s)
  attempt $((remaining > 0 ? remaining : 1)) "$@"
  remaining=$((remaining + began - $(date +%s)))
  cat stderr >&2
  [ "$error" ] || return 0
  [ "$has_timed_out" ] || return 1
  echo "error: its load timed out after $allowed seconds" >&2
  is_stopped=1
  while sessions=$(end_sessions) && [ "$sessions" ]; do sleep 0.1; done
  return 1
}

# Functions of a user run during a load, for example in a CHECK, and could undo a SET ROLE of the superuser. So each
# list has a login.
as_owner() {
  loader=photoncloud_$oid$list
  role=$(sed -n "s/^$owner //p" roles)
  [ "$role" ] || role=$loader
  mv "$1" list
  : >undo
  printf '\\set password %s\n' "$password" >variables
  sql --set "loader=$loader" --set "role=$role" -f variables -f lend &&
    (
      # shellcheck disable=SC2030 # The login ends with the subshell.
      export PGUSER="$loader" PGPASSWORD="$password"
      restore list --no-owner --role="$role"
    )
}

# Succeeds if a list runs no code of an app. The superuser then creates its entries, which their owner may lack the
# rights to do.
# - `parsed`: PostgreSQL checks the domains in a literal of an array, row or range. For a trigger, it also simplifies
#   the partition key.
# - `folded`: it also calls immutable functions whose arguments are constant.
# - `evaluated`: it may run any expression.
is_inert() {
  sql -c "$(cat ./find-hazards.sql)" </dev/null >>hazards 2>>errors && [ "$kind" != evaluated ] || return 1
  grep -qE 'domain|function' hazards || return 0
  [ "$kind" = parsed ] || return 1
  if grep -q key hazards && grep -q '^[0-9; ]*TRIGGER ' "$1"; then return 1; fi
  grep -q domain hazards || return 0
  pg_restore --use-list="$1" --file=definitions "$dump/$oid.dump" && LC_ALL=C tr -d '[:space:]' <definitions >joined &&
    ! LC_ALL=C grep -qE "'([([]|[{][^}])" joined
}

load_as_owner() {
  try in_time as_owner "$1"
  try sql -f undo
}

load_list() {
  if [ "$is_stopped" ]; then
    :
  elif [ "$is_trusted" ]; then
    try in_time restore "$1"
  elif [ "$owner" = 0 ]; then
    as_superuser "$1"
  elif is_inert "$1"; then
    try restore "$1"
  elif [ "$kind" = parsed ] && [ "$1" != entry ]; then
    while read -r line; do
      printf '%s\n' "$line" >entry
      load_list entry
    done <"$1"
  else with_apps load_as_owner "$1"; fi
}
