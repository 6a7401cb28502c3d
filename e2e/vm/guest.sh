#!/usr/bin/env bash
# guest.sh BASE DIRECTORY: writes DIRECTORY/disk, the smallest guest that e2e/machines/guests.ts needs: busybox, with the
# modules of Debian's kernel for its network and its power button. BASE: the directory of disk.sh.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
base=$1 root=$2/root

mkdir -p "$root"/{bin,dev,proc,srv,modules,etc/acpi/PWRF,var/run,var/log}
cp "$(command -v busybox)" "$root/bin/"
chroot "$root" /bin/busybox --install -s /bin

from_disk() { debugfs -R "$1" "$base/disk" 2>/dev/null; }
modules=/usr/lib/modules/$(from_disk 'ls /usr/lib/modules' | grep -o '[0-9][^ ]*-cloud-[^ ]*')/kernel
for module in net/core/failover drivers/{net/net_failover,net/virtio_net,acpi/button,input/evdev}; do
  from_disk "cat $modules/$module.ko.xz" | busybox xzcat >"$root/modules/${module##*/}.ko"
done

cat >"$root/etc/inittab" <<'END'
::sysinit:/bin/sh -e /etc/start
::shutdown:/bin/sh -c 'echo stop >>/srv/events; mount -o remount,ro /'
END
cat >"$root/etc/start" <<'END'
mount -t proc proc /proc
grep -q devtmpfs /proc/mounts || mount -t devtmpfs dev /dev
for module in failover net_failover virtio_net button evdev; do insmod /modules/$module.ko; done
ip address add 10.0.2.15/24 dev eth0
ip link set eth0 up
acpid
echo start >>/srv/events
sync
httpd -p 80 -h /srv
END
printf '#!/bin/sh\npoweroff\n' >"$root/etc/acpi/PWRF/00000080"
chmod +x "$root/etc/acpi/PWRF/00000080"

mkfs.ext4 -q -d "$root" "$2/disk" 16M
