#!/usr/bin/env bash
# Programs for tests that Debian does not have, from conda-forge. Only the long tests need them.
# Without arguments: installs the missing ones with micromamba, as root. `NAME`: prints the path of an installed one, or
# fails.
# Guarantees: each has the pinned version, and is outside the clone. An interrupted installation does not count.
set -euo pipefail

# To add a program, add its package, and its command if that has another name.
declare -A version_of=([actionlint]=1.7.12 [caddy]=2.11.2 [cosign]=3.0.4 [docker-compose]=5.5.1 [gitea]=1.25.5
  [mysql]=8.4.2 [postgresql]=18.6 [restic]=0.18.1 [seaweedfs]=4.18 [syncthing]=2.0.15 [traefik]=3.7.1 [wasmer]=7.0.1)
declare -A command_of=([postgresql]=postgres [seaweedfs]=weed)

cache=/var/cache/photoncloud-programs

fail() {
  echo "$1" >&2
  exit 1
}

if (($# > 0)); then
  [[ -v version_of[$1] ]] || fail "$1 is not listed in e2e/conda.sh"
  prefix=$cache/$1-${version_of[$1]}
  [[ -e $prefix/.complete ]] || fail "$1 ${version_of[$1]} is not installed. Run e2e/conda.sh as root, as \`make test-real\` does"
  echo "$prefix/bin/${command_of[$1]:-$1}"
  exit
fi

for name in "${!version_of[@]}"; do
  package=$name==${version_of[$name]}
  prefix=$cache/$name-${version_of[$name]}
  [[ -e $prefix/.complete ]] && continue
  command -v micromamba >/dev/null || fail "could not install $package: micromamba is missing. Install it, and add it to the PATH"
  [[ $(id -u) == 0 ]] || fail "could not install $package in $cache: run this script as root"
  mkdir -p "$cache"
  exec 9>"$cache/lock"
  flock 9
  [[ -e $prefix/.complete ]] && continue
  echo "installing $package in $prefix"
  rm -rf "$prefix"
  micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$package" ||
    fail "could not install $package from conda-forge"
  touch "$prefix/.complete"
done
