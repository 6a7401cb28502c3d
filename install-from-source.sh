#!/bin/sh
# sudo ./install-from-source.sh: builds the .deb of this clone for this machine, and installs it with apt. It also
# upgrades.
# Guarantees: the build runs as the owner of the clone. apt removes no package, and no cluster is created.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin

refuse() {
  echo "$1" >&2
  exit 2
}

# A new server often runs its own updates first.
apt_install() {
  DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=600 install --yes --no-remove "$@"
}

[ $# = 0 ] || refuse "usage: sudo $0
Builds the package of PhotonCloud for this machine, and installs it. It has no options."
command -v apt-get >/dev/null || refuse 'this system has no apt. See docs/getting-started/install.md for the .rpm and the tarball'
arch=$(dpkg --print-architecture)
[ "$arch" = amd64 ] || [ "$arch" = arm64 ] || refuse "PhotonCloud runs on amd64 and arm64, and this system is for $arch"
[ "$(id -u)" = 0 ] || refuse "installing a package needs root. Run: sudo $0"
if [ -d /etc/pve ] && grep -q 0 /proc/sys/net/ipv4/ip_forward; then
  refuse 'the package brings Docker, which could cut off the guests of Proxmox VE while IP forwarding is off. First run:
echo net.ipv4.ip_forward=1 >/etc/sysctl.d/90-photoncloud.conf; sysctl net.ipv4.ip_forward=1'
fi
free_mb=$(awk '/^(MemAvailable|SwapFree):/ { kib += $2 } END { print int(kib * 1024 / 1e6) }' /proc/meminfo)
[ "$free_mb" -ge 750 ] || refuse "the build needs 750 MB of free memory or swap, and this machine has $free_mb MB.
Add swap, or build on another computer: see \"Get a package\" in docs/getting-started/install.md"

cd "$(dirname "$(readlink -f "$0")")"
builder=$(stat --format %U .)
# A copy may have kept the owner that it had on another machine.
runuser -u "$builder" -- test -w "$PWD" 2>/dev/null || builder=root

echo '== Installing the tools of the build: this can take a few minutes'
apt-get -qq update || echo 'apt could not update all of its sources; continuing with the others' >&2
# Any npm will do: it only downloads the Node.js that runs the build, which needs libatomic1.
set -- libatomic1
for tool in make npm; do command -v $tool >/dev/null || set -- "$@" $tool; done
apt_install --no-install-recommends --no-upgrade --mark-auto "$@" >/dev/null

echo "== Building the package for $arch, as $builder"
# To save memory: /tmp may be a tmpfs, and esbuild would collect its garbage late, and work on many files at once. If
# memory still runs out, the kernel kills the build, and no app.
choom -n 1000 -- runuser -u "$builder" -- env TMPDIR=/var/tmp GOMEMLIMIT=400MiB GOMAXPROCS=1 make deb

echo '== Installing the package'
# apt reads it as a user of its own, who may not enter the clone.
copy=$(mktemp -d -p /var/tmp)
trap 'rm -r "$copy"' EXIT
chmod 755 "$copy"
cp dist/photoncloud_*_"$arch".deb "$copy"
# Commits between two releases have the same version.
apt_install --reinstall "$copy"/*.deb

echo "PhotonCloud $(photoncloud-ctl --version) is installed."
[ -e /etc/photoncloud/node-agent.toml ] || echo 'To create a cluster on this machine, run: sudo photoncloud-ctl install'
