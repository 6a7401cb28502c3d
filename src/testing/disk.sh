#!/bin/sh
# Creates a file system in the directory $1, and prints its device. Then passes each line of its input to fsfreeze, and
# confirms it with a line. At the end of its input it thaws the file system.
set -eu
PATH=$PATH:/usr/sbin:/sbin
cd "$1"
truncate --size=4G disk
mkfs.ext4 -q disk
mkdir root
mount -o loop disk root
trap 'fsfreeze --unfreeze root 2>/dev/null' EXIT
findmnt --noheadings --output=SOURCE "$1/root"
while read -r option; do
  fsfreeze "$option" root
  echo 'done'
done
