#!/bin/sh
# check-user.sh DIRECTORY FILE… -- PROGRAM…: fails unless the user can enter the directory, read the files, and run the
# program.
cd "$1" || exit
shift
while [ "$1" != -- ]; do
  [ -r "$1" ] || {
    echo "it can't read $1" >&2
    exit 1
  }
  shift
done
shift
exec "$@" --version
