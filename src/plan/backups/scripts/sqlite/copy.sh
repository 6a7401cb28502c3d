#!/bin/bash -e
# Copies the databases of SQLite whose paths are on its input, each followed by a null byte. Runs under `bash -e`.
# It prints records that end with a null byte: `INDEX ERROR` for a file without a copy, and `apart WHY`.
# An app may only store a file, so one at rest keeps its bytes, and gets no -wal file beside it. That copy belongs to
# the moment of the others only if the file is still at rest afterwards.

# Input: the directory that gets each copy below the path of its original.
: "${copies:?}"

umask 077
cd "$copies"
trap 'rm -f new*' EXIT
mapfile -d '' paths
resting=() changing=()
. ./sessions.sh
. ./copy-changing.sh

at_rest() { [ ! -e "$1-wal" ] && [ ! -e "$1-journal" ] && find "$1" -cmin +1 -printf '%i %C@' 2>/dev/null | grep .; }

check_side_files() (
  . ./refuse-odd-side-files.sh
)

keep() { mkdir -p ".${paths[$1]%/*}" && mv -T "new$1" ".${paths[$1]}" || exit; }

fail() {
  rm -f ".${paths[$1]}"
  printf '%s %.200s\0' "$1" "$2"
}

add_changing() {
  rm -f ".${paths[$1]}"
  [ -e "${paths[$1]}" ] || return 0
  if error=$(check_side_files "${paths[$1]}"); then changing[$1]=''; else fail "$1" "$error"; fi
}

has_woken() {
  local at count=${#resting[@]}
  for at in "${!resting[@]}"; do
    [ "$(at_rest "${paths[at]}")" = "${resting[at]}" ] || {
      unset "resting[at]"
      add_changing "$at"
    }
  done
  [ ${#resting[@]} != "$count" ]
}

drop_deleted() {
  local at count=${#changing[@]}
  for at in "${!changing[@]}"; do [ -e "${paths[at]}" ] || {
    unset "changing[at]"
    rm -f ".${paths[at]}"
  }; done
  [ ${#changing[@]} != "$count" ]
}

for at in "${!paths[@]}"; do
  if state=$(at_rest "${paths[at]}") && cp --reflink=auto "${paths[at]}" "new$at"; then
    keep "$at"
    resting[at]=$state
  else add_changing "$at"; fi
done

while :; do
  if [ ${#changing[@]} = 0 ] || copy_changing "${!changing[@]}"; then
    has_woken || exit 0
  else
    why=$error
    drop_deleted || break
  fi
done

if [ ${#changing[@]} = 1 ]; then
  fail "${!changing[@]}" "$why"
  exit
fi
printf 'apart %.300s\0' "${culprit:+$culprit: }$why"
has_woken || true
for at in "${!changing[@]}"; do copy_changing "$at" || [ ! -e "${paths[at]}" ] || fail "$at" "$error"; done
