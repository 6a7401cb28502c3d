#!/usr/bin/env bash
# disk.sh IMAGE: prints the directory with the `disk`, the `kernel` and the SSH `key` of virtual machines, and builds it
# first if it is missing. IMAGE: a root file system of e2e/machines/image.sh. The disk adds Debian's kernel, AppArmor
# and RAUC to it. Needs root.
# Guarantees: a directory with this name is complete. A change of this file or of the image gives another name.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
image=$1
result=$image-vm-$(sha256sum <"$0" | cut -c1-16)
partial=$image-vm.partial

# The cloud kernel has ext4 and NVMe built in, so it needs no initramfs. Without wireguard-go, only the kernel can carry
# the mesh.
install_packages='
  export DEBIAN_FRONTEND=noninteractive
  apt-get -q -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none update
  apt-get -qy install --no-install-recommends apparmor git kmod rauc-service squashfs-tools grub-common wireguard-go-
  cd /tmp
  apt-get -q download $(apt-cache depends linux-image-cloud-amd64 | grep -o "linux-image-[0-9].*")
  dpkg-deb --fsys-tarfile linux-*.deb | tar -x --keep-directory-symlink -C /
  rm linux-*.deb
  depmod $(ls /lib/modules)
  apt-get clean
  systemctl disable grub-common.service
  systemctl enable hardware.service'

# The variables come from the command line of the kernel.
hardware_unit='[Unit]
ConditionVirtualization=!container
Wants=network.target
Before=network.target ssh.service sshd-keygen.service
[Service]
Type=oneshot
ExecStart=modprobe -a virtio_net virtio_blk
ExecStart=ip address add ${address}/24 dev eth0
ExecStart=ip link set eth0 up
ExecStart=ip route add default via ${gateway}
ExecStart=sh -ec "cd /etc/ssh; [ -s ssh_host_ed25519_key ] || { ssh-keygen -q -t ed25519 -N \x27\x27 -f ssh_host_ed25519_key; sync; }"
[Install]
WantedBy=multi-user.target'

fill() {
  mkdir -p "$partial"/{upper,work,root}
  mount -t overlay overlay -o "lowerdir=$image,upperdir=$partial/upper,workdir=$partial/work" "$partial/root"
  cd "$partial/root"
  echo "$hardware_unit" >etc/systemd/system/hardware.service
  cp /etc/resolv.conf etc/
  unshare --mount sh -ec 'mount -t proc proc proc; mount --rbind /dev dev; exec chroot . sh -ec "$0"' "$install_packages"
  ssh-keygen -q -t ed25519 -N '' -f ../key
  install -D -m 600 ../key.pub root/.ssh/authorized_keys
  # A session of PAM starts a systemd for its user, which takes seconds here.
  echo 'UsePAM no' >etc/ssh/sshd_config.d/fast.conf
  echo 'nameserver 127.0.0.1' >etc/resolv.conf
  echo '127.0.0.1 localhost' >etc/hosts
  : >etc/machine-id
  rm -f etc/hostname
  cp boot/vmlinuz-* ../kernel
  mkfs.ext4 -q -E lazy_itable_init=0 -d . ../disk 16G
}

if [[ ${2:-} == fill ]]; then
  fill
  exit
fi
exec 9>"$image-vm.lock"
flock 9
if [[ ! -d $result ]]; then
  echo "building the disk of virtual machines in $result: this takes a minute, once" >&2
  rm -rf "$partial"
  # In its own namespaces, its mounts and processes end with it.
  if ! unshare --mount --pid --fork --kill-child "$0" "$image" fill >"$image-vm.log" 2>&1; then
    tail -n 5 "$image-vm.log" >&2
    echo "could not build the disk of virtual machines: $image-vm.log has the output. Run \`make test-vm\` as root on Debian" >&2
    exit 1
  fi
  rm -r "$partial"/{upper,work,root}
  sync -f "$partial"
  mv "$partial" "$result"
fi
echo "$result"
