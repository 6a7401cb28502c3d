#!/bin/sh
# Prints what `node add` must know about a machine, as lines `NAME=VALUE`. Changes nothing.

# Input: paths of the machine.
: "${docker_snap_unit:?}" "${agent_config:?}" "${current_release:?}"

echo "arch=$(uname -m)"
echo "name=$(uname -n)"
echo "id=$(cat /etc/machine-id)"
echo "now=$(date +%s)"
echo "glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)"
# shellcheck source=/dev/null
(
  . /etc/os-release
  echo "system=$PRETTY_NAME"
)

[ ! -d /run/systemd/system ] || echo systemd=yes
[ ! -d /etc/pve ] || echo proxmox=yes
[ ! -e "$docker_snap_unit" ] || echo snap=yes

if [ -e "$agent_config" ]; then
  sed -n 's/^node_id *= *"\([^"]*\)".*/node=\1/p' "$agent_config"
  echo "release=$(basename "$(readlink "$current_release")")"
fi

# If apt has lists, and those lack rclone, as on Debian testing, it is not missing.
is_packaged() { apt-cache madison "$1" 2>/dev/null | grep -q .; }
if ! command -v rclone >/dev/null && is_packaged restic && ! is_packaged rclone; then echo rclone=unpackaged; fi
