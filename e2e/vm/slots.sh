#!/usr/bin/env bash
# slots.sh KERNEL OPTIONS: creates the disks of a machine with GRUB and two RAUC slots in the current directory.
# OPTIONS: of the kernel.
#   loader  GRUB itself
#   boot    its script and variables, RAUC's keyring, and a bundle for each image
#   A, B    the slots. A has a good image, B none
# An image is only a kernel and further options for it: both slots share the root file system, so an installation takes
# seconds.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
kernel=$1 options=$2
mkdir -p files image bundle

# As RAUC's backend for GRUB expects: a slot has one attempt, until it is marked as good again.
cat >files/grub.cfg <<END
serial
terminal_output serial
load_env
for name in \$ORDER; do
  if [ \$name = A -a \$A_OK = 1 -a \$A_TRY = 0 ]; then A_TRY=1; slot=A; root=hd2; break; fi
  if [ \$name = B -a \$B_OK = 1 -a \$B_TRY = 0 ]; then B_TRY=1; slot=B; root=hd3; break; fi
done
save_env A_TRY B_TRY
echo "booting slot \$slot"
source /options
linux /kernel $options panic=-1 rauc.slot=\$slot \$options
boot
END
grub-editenv files/grubenv set ORDER='A B' A_OK=1 A_TRY=0 B_OK=0 B_TRY=0
grub-mkimage --format=i386-pc --prefix='(hd1)/' --output=core biosdisk ext2 normal configfile linux loadenv serial terminal test echo boot
cat /usr/lib/grub/i386-pc/boot.img core >loader
truncate --size=1M loader

for signer in owner stranger; do
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$signer" -keyout $signer.key -out $signer.pem 2>/dev/null
done
cp owner.pem files/keyring.pem
cp "$kernel" image/kernel

# make_bundle VERSION SIGNER OPTIONS
make_bundle() {
  echo "options='$3'" >image/options
  rm -f bundle/slot.img
  mkfs.ext2 -q -N 16 -d image bundle/slot.img 16M >/dev/null
  printf '%s\n' '[update]' compatible=test "version=$1" '[bundle]' format=plain '[image.system]' filename=slot.img >bundle/manifest.raucm
  rauc bundle --mksquashfs-args=-noD --cert="$2.pem" --key="$2.key" bundle "files/$1.raucb" >/dev/null 2>&1
}
make_bundle panics owner init=/missing
make_bundle no-agent owner systemd.mask=photoncloud-agent.service
make_bundle foreign stranger ''
make_bundle good owner ''

cp bundle/slot.img A
truncate --size=16M B
mkfs.ext2 -q -d files boot 96M >/dev/null
