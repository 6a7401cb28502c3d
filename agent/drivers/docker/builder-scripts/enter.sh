#!/bin/sh -e
# enter.sh UID: the first process of a builder. Becomes root of a new user namespace, whose users begin at UID, and then
# runs supervise.sh. Runs under `sh -e`.

# Ubuntu lets only a process with SYS_ADMIN create such a namespace, and may confine what `unshare` starts, so that is
# only a placeholder.
unshare --user --mount sleep 60 &
placeholder=$!
while [ "$(readlink /proc/$placeholder/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.02; done

for map in uid_map gid_map; do echo 0 "$1" 65536 >/proc/$placeholder/$map; done
exec 3</proc/$placeholder/ns/user 4</proc/$placeholder/ns/mnt
kill $placeholder

exec nsenter --user=/proc/self/fd/3 --mount=/proc/self/fd/4 sh -ec "$(cat ./supervise.sh)"
