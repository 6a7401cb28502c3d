#!/bin/sh -e
# sandbox.sh STEP… -- COMMAND…: builds a root directory from these steps, in their order, and becomes the command there.
# Runs under `sh -e`, in a mount namespace of its own. Each PATH is where the command sees something.
#   show PATH SOURCE          a file or directory of the machine, read-only
#   device PATH               a device of the machine
#   hide PATH                 covers a directory, if it exists
#   write PATH TEXT           a new file
#   mkdir PATH                a new directory
#   volume PATH SOURCE HELD ASIDE ro|rw
#                             the directory SOURCE, if it still is the open one at HELD. ASIDE is an empty directory
#   symlink PATH              a copy of a symlink in the machine's root directory
#   users NAMESPACE           the command is root of this user namespace

PATH=$PATH:/usr/sbin:/sbin
# Any directory without volumes: only the sandbox sees a change there.
root=/sys
users=

# bind OPTIONS SOURCE PATH
bind() { mount -n --no-canonicalize -o "bind$1" "$2" "$root$3"; }

fail() {
  printf '%s\n' "$1" >&2
  exit 1
}

# show PATH SOURCE OPTIONS
show() {
  if [ -d "$2" ]; then mkdir -p "$root$1"; else install -D /dev/null "$root$1"; fi
  bind "$3" "$2" "$1"
}

# The kernel mounts no open file of another namespace, so this mounts its path aside, and compares.
place_volume() {
  path=$1 source=$2 held=$3 aside=$4 options=,nosuid,nodev
  [ "$5" = rw ] || options=,ro$options

  bind "$options" "$source" "$aside"
  # shellcheck disable=SC3013 # dash and bash have -ef.
  [ "$root$aside" -ef "$held" ] || fail "$path was replaced during the start"

  cd -P "$root$path" && [ "$PWD" = "$root$path" ] || fail "$path is a link inside of another directory"
  mount -n --no-canonicalize --bind "$root$aside" .
}

umask 022
mount -n -t tmpfs -o mode=755,nosuid,nodev tmpfs "$root"
mkdir -m 1777 "$root/tmp"

while [ "$1" != -- ]; do
  case $1 in
    show)
      show "$2" "$3" ,ro,nosuid,nodev
      shift 3
      ;;
    device)
      show "$2" "$2" ''
      shift 2
      ;;
    hide)
      [ ! -d "$root$2" ] || mount -n -t tmpfs -o mode=755 tmpfs "$root$2"
      shift 2
      ;;
    write)
      printf %s "$3" >"$root$2"
      shift 3
      ;;
    mkdir)
      mkdir -p "$root$2"
      shift 2
      ;;
    volume)
      place_volume "$2" "$3" "$4" "$5" "$6"
      shift 6
      ;;
    symlink)
      cp -P "$2" "$root"
      shift 2
      ;;
    users)
      users=$2
      shift 2
      ;;
    *) fail "unknown step of the sandbox: $1" ;;
  esac
done
shift

set -- chroot "$root" "$@"
# A change of the user cancels the signal that ends the command with the agent.
[ -z "$users" ] || set -- nsenter --user="$users" setpriv --pdeathsig=KILL "$@"
exec "$@"
