#!/bin/sh -e
# restore.sh DATABASE: replaces a restored database of SQLite by its consistent copy. Runs under `sh -e`.
# The original keeps its owner, mode and attributes. It is missing if the app has deleted it during the backup.
# Another hard link has its own copy, which lacks the transactions in the WAL of this name.

# Input: the directory that has each copy below the path of its original.
: "${copies:?}"

[ -f "$1" ] || exit 0
for side in "$1-wal" "$1-shm" "$1-journal"; do [ ! -f "$side" ] || rm "$side"; done
copy=$copies$1
! cmp -s "$copy" "$1" || exit 0
if [ "$(stat -c %h "$1")" != 1 ]; then
  own=$(mktemp -p "${1%/*}")
  cp -a --attributes-only "$1" "$own"
  mv -T "$own" "$1"
fi
touch -r "$1" "$copy"
cp --preserve=timestamps "$copy" "$1"
