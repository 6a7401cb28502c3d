#!/bin/sh
# sender.sh ROOT COMMAND…: fills ROOT with the working directory and the machine's programs, read-only, and becomes
# the command, which runs rsync there.
# ROOT is an empty directory. Runs in a mount namespace of its own.
set -e
root=$1
shift

mount -n -t tmpfs -o mode=700 tmpfs "$root"
mkdir "$root/volume" "$root/dev"
: >"$root/dev/null"
mount -n --no-canonicalize --bind -o ro,nodev . "$root/volume"

for directory in /usr /bin /lib /lib64; do
  if [ -L "$directory" ]; then
    cp -P "$directory" "$root"
  elif [ -d "$directory" ]; then
    mkdir "$root$directory"
    mount -n --bind -o ro,nodev "$directory" "$root$directory"
  fi
done

# Apps may keep data in /usr/local, to which a symlink in the volume could lead. An rsync from there needs its files.
case $(readlink -f "$(command -v rsync)") in
  /usr/local/*) ;;
  *) [ ! -d /usr/local ] || mount -n -t tmpfs -o ro tmpfs "$root/usr/local" ;;
esac

exec "$@"
