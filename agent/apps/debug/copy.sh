#!/bin/sh
# copy.sh ROOT ACTION PATH: writes PATH as a tar archive to the output, or extracts the input there and prints the name
# that the copy gets. ROOT is the app's root directory; empty if that is the script's own.
#
# The kernel would resolve an absolute link below /proc/1/root in the wrong container, so `resolve` follows links
# itself.

# The app's own PATH may have a directory that the app can write to.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
root=$1 action=$2 path=$3

fail() {
  printf '%s: %s\n' "$path" "$1" >&2
  exit 1
}

resolve() {
  real='' rest=$1 links=0
  while [ -n "$rest" ]; do
    part=${rest%%/*}
    case $rest in */*) rest=${rest#*/} ;; *) rest='' ;; esac
    case $part in '' | .) continue ;; ..)
      real=${real%/*}
      continue
      ;;
    esac
    if [ ! -L "$root$real/$part" ]; then
      real=$real/$part
      continue
    fi
    links=$((links + 1))
    [ $links -le 40 ] || fail 'too many symlinks'
    rest=$(readlink "$root$real/$part")/$rest
    case $rest in /*) real='' ;; esac
  done
}

case $action:/$path in
  read:*/ | read:*/. | read:*/..) resolve "$path" ;;
  read:*)
    whole=/$path
    resolve "${whole%/*}"
    real=$real/${whole##*/}
    ;;
  *) resolve "$path" ;;
esac
parent=$root${real%/*}/ name=${real##*/}
case $action in read*)
  [ -L "$root$real" ] || [ -e "$parent$name" ] || fail 'no such file or directory'
  exec tar -cf - -C "$parent" "./$name"
  ;;
esac
if [ -d "$root$real/" ]; then
  parent=$root$real/ name=''
elif [ "$action" = write_directory ]; then
  [ ! -e "$root$real" ] || fail 'a directory cannot replace this file'
else
  case $action:$path in write_archive:* | */ | */.) fail 'no such directory' ;; esac
fi
[ -d "$parent" ] || fail 'its directory does not exist'
printf '%s\n' "$name"
exec tar -xof - -C "$parent"
