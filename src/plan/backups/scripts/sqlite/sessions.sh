#!/bin/bash -e
# Talks to processes of `sqlite3`, so that none has to start while the app waits for a lock. `receive` fails if one has
# printed more than numbers, and sets `error`.

declare -A to from
end=$RANDOM$RANDOM$RANDOM
trap '' PIPE

open() {
  local input output
  mkfifo /tmp/in /tmp/out
  sqlite3 -init /dev/null -batch -cmd '.timeout 250' "${@:2}" </tmp/in >/tmp/out 2>&1 &
  exec {input}>/tmp/in {output}</tmp/out
  rm /tmp/in /tmp/out
  to[$1]=$input from[$1]=$output
}

# shellcheck disable=SC2261 # The first one names a descriptor, and redirects only the output.
send() { printf '%s\n' "${@:2}" ".print $end" >&"${to[$1]}" 2>/dev/null || true; }

receive() {
  local line
  error=''
  while IFS= read -r -u "${from[$1]}" line; do
    if [ "$line" = "$end" ]; then
      [ -z "$error" ]
      return
    fi
    [[ $line =~ ^-?[0-9]+$ ]] || error=${error:-${line#* near line *: }}
  done
  error=${error:-sqlite3 has exited}
  return 1
}

ask() {
  send "$@"
  receive "$1"
}

tell_all() {
  local name error
  for name in "${!to[@]}"; do [[ $name != $1* ]] || ask "$name" "$2" || true; done
}

close_all() {
  local name input output
  tell_all '' .quit
  wait
  for name in "${!to[@]}"; do
    input=${to[$name]} output=${from[$name]}
    exec {input}>&- {output}<&-
  done
  to=() from=()
}
