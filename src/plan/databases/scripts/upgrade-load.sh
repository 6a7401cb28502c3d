#!/bin/sh -e
# The second job of an upgrade: loads the dump in the new data directory into a new server there. Runs under `sh -e`.
# Guarantees: a second run fails before it changes a file.
. ./upgrade-server.sh

# Input: the data directory, and the script that loads /tmp/dump. Without that, the dump is a copy of the files.
# `owner` is the user of the server, if the image does not choose it.
: "${data:?}" "${load_script?}" "${owner?}"

# A server initializes only an empty directory.
mv "$data/dump" /tmp/

# The server stops at the end of the subshell.
(
  if [ "$load_script" ]; then
    start_temporary_server
    sh -ec "$load_script"
  else
    cp -a /tmp/dump/. "$data"
    start_temporary_server
  fi
)

[ -z "$owner" ] || chown -hR -- "$owner" "$data"
