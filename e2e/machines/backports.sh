#!/usr/bin/env bash
# Prints the path of a partial mirror of Debian, and downloads it first if it is missing. Needs root. It has the signed
# index of Debian 13's backports, and of their packages only Caddy and lego.
# Guarantees: a directory with this name is complete. A change of this file gives another name.
set -euo pipefail

cache=/var/cache/photoncloud-machines
result=$cache/backports-$(sha256sum <"$0" | cut -c1-16)
partial=$cache/backports.partial

fail() {
  echo "could not download Debian's backports: $1. Run \`make setup-all\` as root on Debian, with access to its mirror" >&2
  exit 1
}

download() {
  mkdir -p "$partial/debian/${1%/*}"
  /usr/lib/apt/apt-helper download-file "${mirror%/}/$1" "$partial/debian/$1" >/dev/null 2>&1 || fail "the mirror lacks $1"
}

build() {
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [[ $mirror ]] || fail 'apt knows no mirror of Debian (apt-get update fetches its lists)'
  index=dists/trixie-backports/main/binary-$(dpkg --print-architecture)
  rm -rf "$partial"
  download dists/trixie-backports/InRelease
  download "$index/Packages.xz"
  for package in caddy lego; do
    download "$(/usr/lib/apt/apt-helper cat-file "$partial/debian/$index/Packages.xz" | sed -n "s|^Filename: \(.*/${package}_.*\)|\1|p" | tail -n 1)"
  done
  sync -f "$partial"
  mv "$partial" "$result"
}

if [[ ! -d $result ]]; then
  [[ $(id -u) == 0 ]] || fail 'it needs root'
  install -d -m 700 "$cache"
  exec 9>"$cache/backports.lock"
  flock 9
  [[ -d $result ]] || build
fi
echo "$result"
