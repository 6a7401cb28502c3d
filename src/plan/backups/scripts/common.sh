#!/bin/sh -e
# What the dumps and loads of all kinds of database servers share. They run in the server's image, under `sh -e`, and
# get the app's command as their arguments.

# Input: the directory of the dump, and the port in the server's options, if any.
: "${server_kind:?}" "${dump:?}" "${port?}" "${default_port:?}"
# Input: what a load may do (ADR 48). `trusted` has one name of a database in each line.
: "${trusted?}" "${is_scratch?}"
# Input: the exit code of a script that has done only a part of its work.
: "${partial_code:?}"

[ "$server_kind" != postgres ] || default_port=${PGPORT:-$default_port}
port=${port:-$default_port}
has_loaded='' failures='' outcomes=''

# value NAME: prints an environment variable of the app, or the file that NAME_FILE names.
value() {
  file='' text=''
  eval "file=\${$1_FILE:-} text=\${$1:-}"
  if [ "$file" ]; then cat "$file"; else printf %s "$text"; fi
}

# Notes that a database with tables is complete.
loaded() { has_loaded=1; }

# failed MESSAGE [OUTCOME]: notes a failure, and continues. The outcome of a load is `untrusted NAME` if more rights may
# help, and else `missing NAME` if the database is unusable.
failed() {
  failures="${failures:+$failures; }$1"
  outcomes=$(printf '%s\n' ${outcomes:+"$outcomes"} "${2:-other}")
}

trusts() { printf '%s\n' "$trusted" | grep -qaxF -e "$1"; }

advice() {
  [ "$is_scratch" ] || ! printf '%s\n' "$outcomes" | grep -qa '^untrusted ' ||
    echo '; if it only lacks a right, and you trust its app, restore, clone or upgrade it with --trust DATABASE'
}

# Exits if `failed` was called. The last line of errors then says what is missing.
report_failures() {
  [ "$failures" ] || return 0
  printf '%s\n' "$failures$(advice)" >&2
  [ "$has_loaded" ] && exit "$partial_code"
  exit 1
}
