#!/bin/sh
# Installs packages with apt, and keeps the machine's settings. Prints `WARN …` for each optional one that fails.
set -e

# Input: the names of the needed packages, a line `NAME USE` for each optional one, and whether to turn forwarding on.
: "${needed?}" "${optional?}" "${enables_forwarding?}"

apt() { DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 "$@" </dev/null; }
add() { apt install --no-install-recommends --no-remove "$@"; }

# Prints the packages that come with Docker.
list_beside_docker() {
  # Docker needs apparmor_parser if the kernel has AppArmor, but only recommends it.
  if grep -qs Y /sys/module/apparmor/parameters/enabled; then echo apparmor; fi
  # From Debian 13 on, the command `docker` is a package of its own, which Docker only recommends too.
  LC_ALL=C apt-cache depends docker.io | sed -n 's/^ *Recommends: docker-cli$/docker-cli/p'
  # A builder needs it. Debian 12 has no such package, and its `docker` builds without it.
  if apt-cache madison docker-buildx | grep -q .; then echo docker-buildx; fi
}

if [ "$enables_forwarding" ]; then
  echo net.ipv4.ip_forward=1 >/etc/sysctl.d/90-photoncloud.conf
  echo 1 >/proc/sys/net/ipv4/ip_forward
fi

# One unreachable source fails the update, such as Proxmox's without a subscription.
apt update >/dev/null 2>&1 || true

# Debian testing has no rclone. A backup names the program that it lacks.
printf '%s\n' "$optional" | while read -r name use; do
  [ "$name" ] || continue
  said=$(add "$name" 2>&1) || echo "WARN could not install $name, which $use: $(echo "$said" | tail -n 1)"
done

case " $needed " in *' docker.io '*) needed="$needed $(list_beside_docker)" ;; esac
# shellcheck disable=SC2086 # It has several names.
add $needed >/dev/null
