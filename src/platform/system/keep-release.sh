#!/bin/sh
# Keeps a release in a directory of its own, which appears only once it is complete. Does nothing if that exists.
set -e

# Input: the directory of all releases, their lock, and the id of this one.
: "${releases:?}" "${lock:?}" "${id:?}"
# Input: the directory with its files, and whether hard links to them are safe. Without one, the input is a .tar.gz.
: "${source?}" "${may_link?}"

new=$releases/.new

fill() {
  if [ -z "$source" ]; then
    mkdir "$new"
    tar -xz -C "$new"
  elif [ -z "$may_link" ] || ! cp -al "$source" "$new" 2>/dev/null; then
    rm -rf "$new"
    cp -r "$source" "$new"
  fi
}

umask 022
mkdir -p "$releases"

umask 077
exec 9>>"$lock"
umask 022
flock 9

if [ ! -d "$releases/$id" ]; then
  rm -rf "$new"
  fill
  chown -R 0:0 "$new"
  chmod -R u=rwX,go=rX "$new"
  sync -f "$new"
  mv "$new" "$releases/$id"
fi
