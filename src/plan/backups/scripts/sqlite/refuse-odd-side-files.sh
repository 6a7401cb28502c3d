#!/bin/sh -e
# Exits if a file beside the database `$1` is a named pipe, at which SQLite would wait for ever.
for side in "$1-wal" "$1-shm" "$1-journal"; do [ ! -p "$side" ] || {
  echo 'its journal is no regular file'
  exit 1
}; done
