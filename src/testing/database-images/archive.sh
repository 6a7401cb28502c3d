#!/usr/bin/env bash
# NAME: prints the archive of root.sh. All test files share it, until a script here or an installed package changes.
# Guarantees: an interrupted build does not count.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cache=$here/../../../.work/images
digest=$(cat "$here"/*.sh "$here/../../../e2e/conda.sh" /var/lib/dpkg/status | sha256sum | cut -c1-16)
archive=$cache/$1-$digest.tar

mkdir -p "$cache"
exec 9>"$cache/$1.lock"
flock 9
if [[ ! -e $archive ]]; then
  rm -f "$cache/$1"-*.tar
  "$here/root.sh" "$1" >"$cache/$1.partial"
  mv "$cache/$1.partial" "$archive"
fi
exec cat <"$archive" 9>&-
