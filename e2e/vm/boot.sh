#!/usr/bin/env bash
# boot.sh DISK BASE NAME CLIENT START: the first process of a virtual machine, in its new namespaces and cgroups. Prints
# a line, reads the machine's address once its cable is connected, and becomes qemu. BASE: the directory of disk.sh.
# CLIENT: the address of its SSH clients. START is one of:
#   kernel  qemu loads the kernel, and exits at a reboot. A second network interface and two more disks are for a nested
#     machine: vda is a
#           new root file system, vdb is empty
#   tpm     the same, with a TPM of swtpm, whose state stays in DISK/tpm
#   slots   GRUB boots one of two RAUC slots, and does so again at a reboot. vda to vdd are the disks of slots.sh
set -euo pipefail
disk=$1 base=$2 name=$3 client=$4 start=$5
scripts=$(dirname "$(realpath "$0")")

echo waiting for the cable
read -r address
ip address flush eth0
ip link add lan up type bridge
ip link set eth0 master lan
ip address add "$client/24" dev lan
for tap in tap0 tap1; do
  ip tuntap add $tap mode tap
  ip link set $tap master lan up
done

cd "$disk"
if [[ ! -e root ]]; then
  tr -d - </proc/sys/kernel/random/uuid >id
  mkfs.ext4 -q -E lazy_itable_init=0 spare 16G
  qemu-img create -q -f qcow2 -F raw -b "$base/disk" root
fi
rm -f ssh

options=(root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off init_on_alloc=0 tsc=reliable "systemd.hostname=$name"
  "systemd.machine_id=$(cat id)" "systemd.setenv=address=$address" "systemd.setenv=gateway=${address%.*}.254")
# The agent starts its own Caddy. The other units only cost time.
for unit in caddy.service getty.target serial-getty@ttyS0.service e2scrub_reap.service timers.target; do options+=("systemd.mask=$unit"); done

if [[ $start == slots ]]; then
  [[ -e loader ]] || "$scripts/slots.sh" "$base/kernel" "${options[*]}"
  drives=()
  for file in loader boot A B; do
    drives+=(-drive "file=$file,format=raw,if=none,id=$file" -device "virtio-blk-pci,drive=$file,bootindex=${#drives[@]}")
  done
else
  drives=(-no-reboot -kernel "$base/kernel" -append "${options[*]}"
    -drive "file=$base/disk,format=raw,readonly=on,if=virtio" -drive 'file=spare,format=raw,if=virtio')
fi

if [[ $start == tpm ]]; then
  mkdir -p tpm
  swtpm socket --tpm2 --tpmstate "dir=$PWD/tpm" --ctrl type=unixio,path=tpm.sock --terminate --daemon
  drives+=(-chardev 'socket,id=tpm,path=tpm.sock' -tpmdev 'emulator,id=tpm,chardev=tpm' -device 'tpm-tis,tpmdev=tpm')
fi

# The clock counts instructions, so no timeout in the machine depends on the load of this one. It falls behind the real
# time.
exec qemu-system-x86_64 -machine q35,sata=off,smbus=off -accel tcg,tb-size=2048 -icount shift=0 -rtc clock=vm -cpu Nehalem -m 4G \
  -nodefaults -display none -serial file:console -device virtio-rng-pci \
  -drive file=root,if=none,id=root -device nvme,drive=root,serial=root "${drives[@]}" \
  -netdev tap,id=lan0,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=lan0,romfile= \
  -netdev tap,id=lan1,ifname=tap1,script=no,downscript=no -device virtio-net-pci,netdev=lan1,romfile=
