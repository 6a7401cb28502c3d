#!/bin/sh
# enter.sh CGROUPS COMMAND…: runs a command in the cgroups of a booted machine. CGROUPS: their directories, one on each
# line.
set -e
IFS='
'
for group in $1; do
  # In cgroup v2, only a leaf may have processes. systemd creates this one for itself.
  if [ -d "$group/init.scope" ]; then group=$group/init.scope; fi
  echo $$ >"$group/cgroup.procs"
done
shift
exec "$@"
