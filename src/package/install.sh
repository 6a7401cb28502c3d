#!/bin/sh
# Installs or upgrades PhotonCloud from its apt repository, on Debian:
#
#   curl -fsSL @ADDRESS@/install.sh | sudo sh
#
# apt trusts the key below only for that repository. If the repository's index is not signed with this key, the script
# changes nothing. It removes no package, and creates no cluster.
# The braces make the shell read the whole script first, so a download that is cut off runs no command.
{
  set -eu
  umask 022

  repository='@ADDRESS@/apt'
  key='@KEY@'
  key_file=/etc/apt/keyrings/photoncloud.asc
  source_file=/etc/apt/sources.list.d/photoncloud.sources

  # fail CODE MESSAGE
  fail() {
    echo "$2" >&2
    exit "$1"
  }

  # write_source SOURCE_FILE KEY_FILE
  write_source() {
    mkdir -p "${1%/*}" "${2%/*}"
    echo "$key" >"$2"
    printf 'Types: deb\nURIs: %s\nSuites: stable\nComponents: main\nSigned-By: %s\n' "$repository" "$2" >"$1"
  }

  # Signatures count even on a machine whose settings waive them. A new server often runs its own updates first.
  apt_get() {
    DEBIAN_FRONTEND=noninteractive apt-get -q -o Acquire::AllowInsecureRepositories=false \
      -o APT::Get::AllowUnauthenticated=false -o DPkg::Lock::Timeout=600 "$@" </dev/null
  }

  # Runs a command of apt that knows only this repository, and writes only to $trial.
  in_trial() {
    "$@" -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$trial/sources" -o Dir::State::Lists="$trial/lists" \
      -o Dir::State::status=/dev/null -o Dir::Cache="$trial"
  }

  [ $# = 0 ] || fail 2 'this script installs the latest package of PhotonCloud, and has no options'
  command -v apt-get >/dev/null || fail 2 'this system has no apt. Install the .rpm or the tarball of the release'
  arch=$(dpkg --print-architecture)
  [ "$arch" = amd64 ] || [ "$arch" = arm64 ] || fail 2 "PhotonCloud runs on amd64 and arm64, and this system is for $arch"
  [ "$(id -u)" = 0 ] || fail 2 'installing a package needs root. Run this script with sudo'
  if [ -d /etc/pve ] && grep -q 0 /proc/sys/net/ipv4/ip_forward; then
    fail 2 'the package brings Docker, which could cut off the guests of Proxmox VE while IP forwarding is off. First run:
echo net.ipv4.ip_forward=1 >/etc/sysctl.d/90-photoncloud.conf; sysctl net.ipv4.ip_forward=1'
  fi

  echo "== Verifying $repository"
  trial=$(mktemp -d)
  trap 'rm -r "$trial"' EXIT
  # apt downloads and verifies as a user of its own.
  chmod 755 "$trial"
  mkdir -p "$trial/lists/partial"
  write_source "$trial/sources/photoncloud.sources" "$trial/photoncloud.asc"
  in_trial apt_get update --error-on=any ||
    fail 1 "could not verify $repository: apt names the cause above. Nothing was changed. Download this script again, and retry"
  version=$(in_trial apt-cache show --no-all-versions photoncloud | sed -n 's/^Version: //p')
  [ -n "$version" ] || fail 1 "$repository has no package for $arch. Nothing was changed"

  echo "== Installing PhotonCloud $version"
  write_source $source_file $key_file
  apt_get update || echo 'apt could not update all of its sources; continuing with the others' >&2
  apt_get install --yes --no-remove "photoncloud=$version" ||
    fail 1 "could not install PhotonCloud $version: apt names the cause above. Fix it, and run this script again"

  echo "PhotonCloud $(photoncloud-ctl --version) is installed."
  [ -e /etc/photoncloud/node-agent.toml ] || echo 'To create a cluster on this machine, run: sudo photoncloud-ctl install'
}
