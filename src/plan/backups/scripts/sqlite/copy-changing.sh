#!/bin/bash -e
# Copies the files with these indexes from one moment, or sets `error` and `culprit`. A transaction commits its files one by one, so
# none may be writing when the readers begin. Without a WAL, a reader ensures that itself. With one, a second session
# holds the write lock until all readers have begun; it must not create the file, nor write a checkpoint. Nested
# volumes show a file twice.
#
# The app may take its locks in another order. So a file that stays locked comes first in the next attempt.
# Without the open transaction, each write of the app would restart .backup.

# Each needs up to two processes.
max_locked_files=100

open_all() {
  local at place
  local -A places
  for at; do
    open "reader$at" -readonly "${paths[at]}"
    [ $# -gt 1 ] && [ "$(od -An -j 18 -N 1 -t x1 "${paths[at]}")" = ' 02' ] || continue
    place=$(stat -c %d:%i "${paths[at]%/*}")/${paths[at]##*/}
    [ -z "${places[$place]}" ] || continue
    places[$place]=1
    ln -sf "${paths[at]}" "/tmp/$at"
    open "writer$at" "file:/tmp/$at?mode=rw"
    ask "writer$at" '.dbconfig no_ckpt_on_close on' || true
  done
}

lock_all() {
  local order=("$@") at other until=$((SECONDS + 30))
  while :; do
    for at in "${order[@]}"; do
      [ -z "${to[writer$at]}" ] || ask "writer$at" 'BEGIN IMMEDIATE;' || break
      ask "reader$at" 'BEGIN; PRAGMA schema_version;' || break
    done
    tell_all writer 'ROLLBACK;'
    [ "$error" ] || return 0
    [[ $error == *locked* ]] && ((SECONDS < until)) || {
      culprit=${paths[at]}
      return 1
    }
    tell_all reader 'ROLLBACK;'
    set -- "$at"
    for other in "${order[@]}"; do [ "$other" = "$at" ] || set -- "$@" "$other"; done
    order=("$@")
    sleep 0.05
  done
}

copy_changing() {
  local at
  culprit=''
  [ $# -le $max_locked_files ] || {
    error="$# of them are in use, and at most $max_locked_files can be locked together"
    return 1
  }
  open_all "$@"
  lock_all "$@" || {
    close_all
    return 1
  }
  for at; do
    rm -f "new$at"
    send "reader$at" ".backup new$at" 'ROLLBACK;'
  done
  for at; do if receive "reader$at"; then keep "$at"; else fail "$at" "$error"; fi; done
  close_all
}
