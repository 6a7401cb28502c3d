#!/usr/bin/env bash
# boot.sh DISK IMAGE NAME CGROUPS SETUP: the first process of a booted machine, in its new namespaces and cgroups.
# Prints a line, reads the machine's address once its cable is connected, and becomes systemd. CGROUPS and SETUP are
# fields of a system in systems.ts.
# Guarantees: all mounts are in the machine's own namespace. Settings of the kernel that it shares with the tests are
# read-only.
set -euo pipefail
disk=$1 image=$2 name=$3 cgroups=$4 setup=$5
root=$disk/root

echo waiting for the cable
read -r address
# With the same hardware address at each boot, the ARP caches of other machines stay valid.
# shellcheck disable=SC2086 # Each byte is a word.
ip link set eth0 address "$(printf '02:00:%02x:%02x:%02x:%02x' ${address//./ })"
# No machine has this address, so no packet leaves the test network.
ip route add default via "${address%.*}.254"

[[ -d $disk/files ]] && is_new=false || is_new=true
# `volatile` saves a sync of the tests' whole file system at each shutdown. It needs an empty work directory.
# It also ignores fsync, so a machine that can lose its page cache sets DURABLE.
[[ ${DURABLE:-} ]] && volatile= || volatile=volatile,
rm -rf "$disk/work"
mkdir -p "$disk"/{files,work,root,docker,containerd,containers}
mount -t overlay overlay -o "${volatile}lowerdir=$image,upperdir=$disk/files,workdir=$disk/work" "$root"
cd "$root"

if $is_new; then
  mkdir -p var/lib/{docker,containerd,containers} etc/docker
  touch etc/.updated var/.updated
  echo "$name" >etc/hostname
  printf '127.0.0.1 localhost\n%s %s\n' "$address" "$name" >etc/hosts
  echo 'nameserver 127.0.0.1' >etc/resolv.conf
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  chroot . ssh-keygen -q -t ed25519 -N '' -C "$name" -f /etc/ssh/ssh_host_ed25519_key
  echo '{ "live-restore": true }' >etc/docker/daemon.json
  # The agent starts its own Caddy. The other units need hardware or the kernel's settings, or only cost time.
  for unit in caddy.service systemd-{sysctl,binfmt,modules-load,pstore}.service proc-sys-fs-binfmt_misc.automount \
    systemd-journald-audit.socket sys-kernel-{config,debug,tracing}.mount sys-fs-fuse-connections.mount dev-hugepages.mount \
    modprobe@.service getty.target e2scrub_reap.service timers.target; do
    ln -s /dev/null "etc/systemd/system/$unit"
  done
  sh -ec "$setup"
fi

# Docker and Podman can't keep their layers on an overlay file system.
mount --bind "$disk/docker" var/lib/docker
mount --bind "$disk/containerd" var/lib/containerd
mount --bind "$disk/containers" var/lib/containers

mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/{net,pts,shm}
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
mknod -m 600 dev/net/tun c 10 200
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx

mount -t proc proc proc
# systemd and Docker would raise limits of the whole kernel. The settings of the network belong to the machine's
# namespace.
mount --bind -o ro proc/sys proc/sys
mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger 2>/dev/null || [[ ! -e proc/sysrq-trigger ]]
mount --bind /proc/sys/net proc/sys/net
cat /proc/sys/kernel/random/uuid >dev/.boot_id
mount --bind -o ro dev/.boot_id proc/sys/kernel/random/boot_id

mount -t sysfs -o ro sysfs sys
# In the cgroup namespace, the machine's cgroup is the root of each hierarchy.
[[ $cgroups == v2 ]] && hierarchies='cgroup2 /sys/fs/cgroup cgroup2' || hierarchies=$(grep ' /sys/fs/cgroup' /proc/mounts)
while read -r _ path type options _; do
  mkdir -p ".$path"
  case $type in
  tmpfs) mount -t tmpfs -o mode=755 tmpfs ".$path" ;;
  cgroup) mount -t cgroup -o "${options/name=/none,name=}" cgroup ".$path" ;;
  cgroup2) mount -t cgroup2 cgroup2 ".$path" ;;
  esac
done <<<"$hierarchies"

mkdir -p .outside
pivot_root . .outside
hash -r
umount -l /.outside
rmdir /.outside
mount --make-rshared /
# systemd 256 and 257 accept cgroups v1 only with these arguments.
[[ -e /sys/fs/cgroup/cgroup.controllers ]] && legacy=() || legacy=(SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 systemd.unified_cgroup_hierarchy=0)
exec env -i container=other /lib/systemd/systemd "${legacy[@]}" </dev/null
