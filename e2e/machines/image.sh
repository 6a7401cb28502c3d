#!/usr/bin/env bash
# image.sh SUITE: prints the path of the root file system that booted machines of a Debian suite share, and builds it
# first if it is missing. Needs root.
# Guarantees: a directory with this name is complete. A change of this file gives another name.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
suite=$1

packages=(systemd systemd-sysv dbus docker.io nftables iptables iproute2 openssh-server caddy curl ca-certificates procps rsync
  busybox-static sudo restic mergerfs attr acl sqlite3 openssh-sftp-server podman netavark aardvark-dns crun catatonit wireguard-go
  wireguard-tools iputils-ping avahi-daemon avahi-utils ufw systemd-resolved openssh-client conntrack keepalived
  libatomic1)
[[ $suite == bookworm ]] || packages+=(docker-cli docker-buildx)
# Debian testing has no such package.
[[ $suite == forky ]] || packages+=(rclone)

cache=/var/cache/photoncloud-machines
image=$cache/$suite-$(sha256sum <"$0" | cut -c1-16)
partial=$cache/$suite.partial

fail() {
  echo "could not build the root file system of $suite: $1. Run \`make setup\` as root on Debian, with access to its mirror" >&2
  exit 1
}

# In its own namespaces, the mounts and processes of a step end with it.
step() {
  unshare --mount --pid --fork --kill-child "$@" >>"$cache/$suite.log" 2>&1 && return
  tail -n 5 "$cache/$suite.log" >&2
  fail "a step failed. $cache/$suite.log has its output"
}

# The downloaded packages stay: a machine without a network can remove one, and install it again with apt.
# etcd is outside the PATH, because most machines have none.
install_packages='
  printf "#!/bin/sh\nexit 101\n" | install /dev/stdin /usr/sbin/policy-rc.d
  apt-get -q -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none update
  cd /tmp
  apt-get -q download etcd-server etcd-client
  for file in etcd-*.deb; do dpkg-deb --extract "$file" /opt/etcd; rm "$file"; done
  DEBIAN_FRONTEND=noninteractive apt-get -qy -o DPkg::Options::=--force-unsafe-io install --no-install-recommends "$@"
  rm /usr/sbin/policy-rc.d'

build() {
  command -v debootstrap >/dev/null || fail 'debootstrap is missing'
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [[ $mirror ]] || fail 'apt knows no mirror of Debian (apt-get update fetches its lists)'
  echo "building the root file system of booted machines in $image: this takes a few minutes, once" >&2
  rm -rf "$partial" "$cache/$suite.log"
  # An older debootstrap does not know the suite, and all suites use the script of sid.
  step debootstrap --variant=minbase --include=ca-certificates "$suite" "$partial" "$mirror" sid
  step sh -ec 'mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"' "$partial" \
    sh -ec "$install_packages" sh "${packages[@]}"
  rm -f "$partial"/etc/ssh/ssh_host_* "$partial"/var/lib/dbus/machine-id "$partial/etc/resolv.conf"
  # The tests and systems that need these start them.
  find "$partial/etc/systemd/system" -type l \( -iname '*avahi*' -o -name 'podman*' -o -name 'netavark*' -o -name '*resolve*' \) -delete
  sync -f "$partial"
  mv "$partial" "$image"
}

if [[ ! -d $image ]]; then
  [[ $(id -u) == 0 ]] || fail 'it needs root'
  # Other users must not reach its setuid programs, which get no updates.
  install -d -m 700 "$cache"
  exec 9>"$cache/$suite.lock"
  flock 9
  [[ -d $image ]] || build
fi
echo "$image"
