#!/usr/bin/env bash
# Prints the path of a directory for tests that build images, and builds it first if it is missing. Needs root. It has:
#   root.tar     Debian with apt and PostgreSQL, laid out as in the official image
#   repository/  an apt repository with the packages of `offered`, and those that they need beyond root.tar
# Guarantees: a directory with this name is complete. A change of this file or of the entrypoint gives another name.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"

offered=(patroni python3-etcd etcd-server etcd-client curl hello samba)

entrypoints=$(dirname "$(realpath "$0")")/../../src/testing/database-images
cache=/var/cache/photoncloud-machines
result=$cache/apt-$(cat "$0" "$entrypoints"/{postgres,entrypoint}.sh | sha256sum | cut -c1-16)
partial=$cache/apt.partial
root=$partial/root

fail() {
  echo "could not build the apt repository of the tests: $1. Run \`make setup-all\` as root on Debian, with access to its mirror" >&2
  exit 1
}

# In its own namespaces, the mounts and processes of a step end with it.
step() {
  unshare --mount --pid --fork --kill-child "$@" >>"$cache/apt.log" 2>&1 && return
  tail -n 5 "$cache/apt.log" >&2
  fail "a step failed. $cache/apt.log has its output"
}

install_packages='
  export DEBIAN_FRONTEND=noninteractive
  printf "#!/bin/sh\nexit 101\n" | install /dev/stdin /usr/sbin/policy-rc.d
  echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/speed
  groupadd --system --gid 999 postgres
  useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres
  apt-get -q -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none update
  apt-get -qy install --no-install-recommends postgresql-common gosu
  echo "create_main_cluster = false" >>/etc/postgresql-common/createcluster.conf
  apt-get -qy install --no-install-recommends postgresql-17
  install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data /run/postgresql
  mkdir /docker-entrypoint-initdb.d
  apt-get clean
  apt-get -qy install --download-only --no-install-recommends "$@"'

build() {
  for program in debootstrap dpkg-scanpackages; do command -v $program >/dev/null || fail "$program is missing"; done
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [[ $mirror ]] || fail 'apt knows no mirror of Debian (apt-get update fetches its lists)'
  echo "building the apt repository of the tests in $result: this takes a few minutes, once" >&2
  rm -rf "$partial" "$cache/apt.log"
  mkdir -p "$partial/repository"
  step debootstrap --variant=minbase --include=ca-certificates trixie "$root" "$mirror" sid
  step sh -ec 'mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"' "$root" \
    sh -ec "$install_packages" sh "${offered[@]}"
  mv "$root"/var/cache/apt/archives/*.deb "$partial/repository"
  step sh -ec 'cd "$0"; dpkg-scanpackages . >Packages' "$partial/repository"
  install -m 755 "$entrypoints/postgres.sh" "$root/usr/local/bin/docker-entrypoint.sh"
  cp "$entrypoints/entrypoint.sh" "$root/usr/local/lib/"
  # Each test copies the image several times. The compiler for queries is a third of it.
  rm -rf "${root:?}"/{etc/apt/sources.list,dev/*,var/lib/apt/lists/*,var/cache/apt/*.bin,usr/share/{doc,locale,man}/*} \
    "$root"/usr/lib/*/lib{LLVM,z3}* "$root"/usr/lib/postgresql/17/lib/{bitcode,llvmjit*}
  tar --create --numeric-owner --directory "$root" --file "$partial/root.tar" .
  rm -r "$root"
  sync -f "$partial"
  mv "$partial" "$result"
}

if [[ ! -d $result ]]; then
  [[ $(id -u) == 0 ]] || fail 'it needs root'
  install -d -m 700 "$cache"
  exec 9>"$cache/apt.lock"
  flock 9
  [[ -d $result ]] || build
fi
echo "$result"
