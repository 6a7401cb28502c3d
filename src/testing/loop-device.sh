#!/bin/sh
# Creates an empty loop device of the size $2 in the directory $1, and prints its name. After the end of its input, the
# device ends with its last user.
set -eu
PATH=$PATH:/usr/sbin:/sbin
truncate --size="$2" "$1/disk"
device=$(losetup --find --show "$1/disk")
exec 3<"$device"
losetup --detach "$device"
rm "$1/disk"
echo "$device"
cat >/dev/null
