#!/usr/bin/env bash
# Prints the path of the previous release's package, and builds it from the repository's history first if it is missing. Needs root.
# Guarantees: that commit's own code and npm packages build it. A file with this name is complete.
set -euo pipefail

version=1.0.0 commit=faa9b2bd5e1fa4596d163e11d5773624a755863b
cache=/var/cache/photoncloud-programs
deb=$cache/photoncloud-$version-${commit:0:8}.deb

build() {
  local root work=$cache/partial-release
  root=$(dirname "$0")/../..
  if ! git -C "$root" cat-file -e "$commit"; then
    echo "could not build version $version: this clone lacks its commit. Run \`git fetch --unshallow\`" >&2
    exit 1
  fi
  rm -rf "$work"
  mkdir "$work"
  git -C "$root" archive "$commit" | tar -x -C "$work"
  cd "$work"
  make build
  node_modules/.bin/node -e "import('./e2e/machines/packages.ts').then(({ buildDeb }) => buildDeb('$work/dist', '$work'))"
  mv ./*.deb "$deb"
  rm -r "$work"
}

mkdir -p "$cache"
exec 9>"$cache/release-lock"
flock 9
[[ -e $deb ]] || build >&2
echo "$deb"
