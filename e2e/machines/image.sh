#!/usr/bin/env bash
# Prints the path of the root file system that booted machines share, and builds it first if it is missing. Needs root.
# Guarantees: a directory with this name is complete. A change of this file gives another name.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"

packages=systemd,systemd-sysv,dbus,docker.io,nftables,iptables,iproute2,openssh-server,caddy,curl,ca-certificates,procps,rsync,busybox-static,sudo
packages+=,restic,mergerfs,attr,acl,sqlite3,openssh-sftp-server
packages+=,podman,netavark,aardvark-dns,crun,catatonit,wireguard-go,wireguard-tools,iputils-ping,avahi-daemon,avahi-utils
recipe=(--variant=minbase "--include=$packages" bookworm)

cache=/var/cache/photoncloud-machines
image=$cache/$(sha256sum <"$0" | cut -c1-16)

fail() {
  echo "could not build the root file system of booted machines: $1. Run \`make setup\` as root on Debian, with access to its mirror" >&2
  exit 1
}

build() {
  command -v debootstrap >/dev/null || fail 'debootstrap is missing'
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [[ $mirror ]] || fail 'apt knows no mirror of Debian (apt-get update fetches its lists)'
  echo "building the root file system of booted machines in $image: this takes a few minutes, once" >&2
  rm -rf "$cache/partial"
  # In its own namespaces, its mounts and processes end with it.
  if ! unshare --mount --pid --fork --kill-child debootstrap "${recipe[@]}" "$cache/partial" "$mirror" >"$cache/log" 2>&1; then
    tail -n 5 "$cache/log" >&2
    fail 'debootstrap failed'
  fi
  # The downloaded packages stay: a machine without a network can remove one, and install it again with apt.
  rm -f "$cache"/partial/etc/ssh/ssh_host_* "$cache"/partial/var/lib/dbus/machine-id
  # The tests that need these start them.
  find "$cache/partial/etc/systemd/system" -type l \( -name '*avahi*' -o -name '*Avahi*' -o -name 'podman*' -o -name 'netavark*' \) -delete
  sync -f "$cache/partial"
  mv "$cache/partial" "$image"
}

if [[ ! -d $image ]]; then
  [[ $(id -u) == 0 ]] || fail 'it needs root'
  # Other users must not reach its setuid programs, which get no updates.
  install -d -m 700 "$cache"
  exec 9>"$cache/lock"
  flock 9
  [[ -d $image ]] || build
fi
echo "$image"
