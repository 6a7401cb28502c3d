#!/bin/sh -e
# The first steps of a dump.

# Input: whether the script has a container of its own, in the network of the app.
: "${is_beside_app?}"

# need PROGRAM…: exits unless the image has one of these programs.
need() {
  for program; do command -v "$program" >/dev/null && return; done
  echo "the image has no $1" >&2
  exit 1
}

# begin_dump PROGRAM…: checks that the image can dump with one of these programs, and can load. Waits for the server.
begin_dump() {
  [ "$is_beside_app" ] || return 0
  need "$@"

  # A load needs the entrypoint of the official image, which creates an empty database. Node.js has one of the same name.
  need docker-entrypoint.sh
  grep -qiE "$server_kind|valkey" "$(command -v docker-entrypoint.sh)" || {
    echo "the image's docker-entrypoint.sh starts no database" >&2
    exit 1
  }

  # An app without a health check counts as ready while its entrypoint still creates the database.
  listening=$(printf ':%04X 0*:0000 0A' "$port") tries=0
  until cat /proc/net/tcp* | grep -q "$listening" || [ $((tries += 1)) -gt 60 ]; do sleep 1; done

  # The load may run as another user.
  umask 022
}
