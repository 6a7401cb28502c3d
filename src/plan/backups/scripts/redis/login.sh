#!/bin/sh -e
# Finds the password of Redis or Valkey among the environment variables, the app's command and its configuration file.

client=$(command -v valkey-cli || command -v redis-cli)
ask() { "$client" -p "$port" "$@"; }

passwords() {
  for variable in REDIS_PASSWORD VALKEY_PASSWORD REDISCLI_AUTH; do
    value "$variable"
    echo
  done
  for word; do
    [ "${previous:-}" != --requirepass ] || printf '%s\n' "$word"
    previous=$word
    case $word in *.conf) cat "$word" 2>/dev/null || true ;; *) printf '%s\n' "$word" ;; esac |
      sed -nE 's/^(.*--)?requirepass +"?([^" ]+).*/\2/p'
  done
}

known=$(passwords "$@")
unset REDISCLI_AUTH

answers() { [ "$(ask ping 2>&1 </dev/null)" = PONG ]; }

# Tries no password first, and then each known one.
log_in() {
  unset REDISCLI_AUTH
  answers && return
  while IFS= read -r REDISCLI_AUTH; do
    export REDISCLI_AUTH
    [ "$REDISCLI_AUTH" ] && answers && return
  done <<END
$known
END
  unset REDISCLI_AUTH
  ask ping >&2
  return 1
}
