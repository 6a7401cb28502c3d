#!/usr/bin/env bash
# Prints the path of a cache of npm with all that `npm ci` downloads for this checkout, and fills it first if it is
# missing. Needs root.
# Guarantees: a directory with this name is complete. A change of this file or of package-lock.json gives another name.
set -euo pipefail

root=$(dirname "$(realpath "$0")")/../..
cache=/var/cache/photoncloud-machines
result=$cache/npm-$(cat "$0" "$root/package-lock.json" | sha256sum | cut -c1-16)
partial=$cache/npm.partial

build() {
  rm -rf "$partial"
  mkdir "$partial"
  cp "$root"/package{,-lock}.json "$partial"
  # As a variable, it also reaches the npm that the package `node` starts.
  (cd "$partial" && npm_config_cache=$partial/cache npm ci --no-fund --no-audit --loglevel=error >&2)
  sync -f "$partial"
  mv "$partial/cache" "$result"
  rm -r "$partial"
}

if [[ ! -d $result ]]; then
  install -d -m 700 "$cache"
  exec 9>"$cache/npm.lock"
  flock 9
  [[ -d $result ]] || build
fi
echo "$result"
