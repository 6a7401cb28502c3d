#!/usr/bin/env bash
# layer.sh IMAGE PACKAGE…: prints the path of a layer of overlayfs that adds packages to a root file system of image.sh,
# and builds it first if it is missing. That takes seconds, and a new root file system takes minutes. Needs root.
# Guarantees: a directory with this name is complete. A change of this file or of the packages gives another name.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
image=$1 packages=("${@:2}")

layer=$image-layer-$(cat "$0" - <<<"${packages[*]}" | sha256sum | cut -c1-16)
partial=$layer.partial

# The lists of the image may name versions that the mirror no longer has.
install_packages='
  cd "$0"
  mount -t overlay overlay -o "lowerdir=$1,upperdir=files,workdir=work" root
  shift
  mount -t proc proc root/proc
  mount --rbind /dev root/dev
  cp /etc/resolv.conf root/etc/
  apt() { DEBIAN_FRONTEND=noninteractive chroot root apt-get -qy -o Acquire::Check-Valid-Until=false -o Acquire::Languages=none "$@"; }
  add() { apt -o DPkg::Options::=--force-unsafe-io install --no-install-recommends "$@"; }
  add "$@" || { apt update; add "$@"; }
  rm root/etc/resolv.conf'

if [[ ! -d $layer ]]; then
  exec 9>"$image.lock"
  flock 9
fi
if [[ ! -d $layer ]]; then
  rm -rf "$partial"
  mkdir -p "$partial"/{files,work,root}
  if ! unshare --mount --pid --fork --kill-child sh -ec "$install_packages" "$partial" "$image" "${packages[@]}" >"$partial/log" 2>&1; then
    tail -n 5 "$partial/log" >&2
    echo "could not add ${packages[*]} to $image. Run \`make setup\` as root on Debian, with access to its mirror" >&2
    exit 1
  fi
  # Machines install the cached packages of the image, which newer lists would not name.
  rm -rf "$partial/files/var/lib/apt/lists"
  sync -f "$partial"
  mv "$partial/files" "$layer"
  rm -r "$partial"
fi
echo "$layer"
