#!/bin/sh -e
# The first job of an upgrade: writes the data of the stopped server to `dump` in the new volume. Runs under `sh -e`.
# Guarantees: a second run fails before it changes a file.
. ./upgrade-server.sh

# Input: the data directory, the path of the new volume, whether the server has replicas, and the script of its dump.
# Without that, the new version reads the files of the previous one.
: "${data:?}" "${new_volume:?}" "${is_replicated?}" "${dump_script?}"

# The last checkpoint of a member must be that of a primary's shutdown, which has no WAL between its start and its
# record.
if [ "$is_replicated" ]; then
  [ "$(LC_ALL=C pg_controldata | sed -n 's/^Latest checkpoint.* location: *//p' | uniq | wc -l)" = 1 ] ||
    {
      echo 'slot 0 may lack writes: it has not seen the shutdown of the primary' >&2
      exit 1
    }
fi

cd "$new_volume"
[ -z "$(ls -A)" ]
mkdir dump
cd dump

if [ "$dump_script" ]; then
  start_temporary_server
  sh -ec "$dump_script"
else
  cp -a "$data/." .
fi
