#!/usr/bin/env bash
# Prints the path of the .deb of release 2.0.0, and first builds it from git's history if it is missing. Needs root.
# Guarantees: a file with this name is complete. That commit's own code builds it, with its own Node.js.
set -euo pipefail

commit=63525db8d744e741d96739e6406f3275bcdd6ed1
root=$(dirname "$(realpath "$0")")/../..
cache=/var/cache/photoncloud-machines
result=$cache/photoncloud-$commit.deb
partial=$cache/release.partial

build() {
  if ! git -C "$root" cat-file -e $commit; then
    echo 'could not build release 2.0.0: this clone lacks its commit. Run: git fetch --unshallow' >&2
    exit 1
  fi
  rm -rf "$partial"
  mkdir "$partial"
  git -C "$root" archive $commit | tar --extract --directory "$partial"
  cd "$partial"
  make build >&2
  # Unlike `make package`, this builds only the .deb of this architecture.
  deb=$(node_modules/.bin/node -e 'import("./e2e/machines/packages.ts").then((module) => module.ownDeb()).then(console.log)')
  sync "$deb"
  mv "$deb" "$result"
  rm -r "$partial"
}

if [[ ! -e $result ]]; then
  install -d -m 700 "$cache"
  exec 9>"$cache/release.lock"
  flock 9
  [[ -e $result ]] || build
fi
echo "$result"
