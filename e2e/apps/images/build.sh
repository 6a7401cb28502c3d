#!/usr/bin/env bash
# build.sh RECIPE [ARGUMENT…]: prints the path of a directory with the files of an image, and builds it first if it is
# missing. The directory has layer.tar, and its SHA-256 in the file `digest`. Needs root.
# RECIPE/recipe.sh runs in an empty root directory, with the arguments, the functions below, and $recipe and $databases.
# Guarantees: a directory with this name is complete. A change of this file, of the recipe's folder, of the databases'
# entrypoints or of the arguments gives another name.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
name=$1
shift
recipe=$here/$name
databases=$here/../../../src/testing/database-images

cache=/var/cache/photoncloud-apps
result=$cache/$name-$(cat "$0" "$here/apt.conf" "$recipe"/* "$databases"/*.sh - <<<"$*" | sha256sum | cut -c1-16)
partial=$cache/partial

# Packages depend on these for their installation, or for features that no test uses. They would triple an image's size.
omitted=(adduser dbconfig-no-thanks debconf dpkg init-system-helpers libllvm19 locales perl postgresql-common
  postgresql-client-common ssl-cert ucf)

# add_packages SUITE PACKAGE…: unpacks packages of Debian with their dependencies. Their install scripts do not run,
# which saves most of the time.
add_packages() {
  local suite=$1 state=$cache/apt-$1 mirror
  shift
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [[ $mirror ]] || { echo 'apt knows no mirror of Debian (apt-get update fetches its lists)'; exit 1; }

  mkdir -p "$state"/lists/partial "$partial"/archives/partial
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$state/sources.list"
  printf 'Package: %s\nStatus: install ok installed\nVersion: 99:0\nArchitecture: all\nMulti-Arch: allowed\n\n' \
    "${omitted[@]}" >"$partial/status"
  local apt=(apt-get -qy -c "$here/apt.conf" -o "Dir::State=$state" -o "Dir::Cache=$state"
    -o "Dir::Etc::SourceList=$state/sources.list" -o "Dir::State::status=$partial/status"
    -o "Dir::Cache::archives=$partial/archives")
  "${apt[@]}" update --error-on=any
  "${apt[@]}" install --download-only "$@"

  for file in "$partial"/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$file" |
      tar --extract --keep-directory-symlink --exclude=./usr/share/{doc,info,locale,man} --exclude=bitcode
    rm "$file"
  done
}

# add_debian SUITE PACKAGE…: the same, with the shells and tools of an image that is based on Debian.
add_debian() {
  add_packages "$@" base-files bash coreutils dash findutils grep gzip hostname mawk sed tar
  ln -s mawk usr/bin/awk
}

# add_busybox SUITE PACKAGE…: the same, with BusyBox, as in an image that is based on Alpine.
add_busybox() {
  add_packages "$@" busybox
  for command in $(chroot . busybox --list); do [[ -e bin/$command ]] || ln -s busybox "bin/$command"; done
}

# add_user NAME ID HOME: adds a user with a group of the same name and id.
add_user() {
  echo "$1:x:$2:$2::$3:/bin/sh" >>etc/passwd
  echo "$1:x:$2:" >>etc/group
}

build() {
  mkdir "$partial/root" "$partial/result"
  cd "$partial/root"
  mkdir -p etc root run usr/{bin,sbin,lib,lib64} usr/local/{bin,lib} var
  mkdir -m 1777 tmp var/tmp
  ln -s usr/{bin,sbin,lib,lib64} .
  ln -s ../run var/run
  add_user root 0 /root

  # shellcheck source=/dev/null
  source "$recipe/recipe.sh"

  tar --create --numeric-owner . | tee ../result/layer.tar | sha256sum | cut -c1-64 >../result/digest
  sync ../result/*
  mv ../result "$result"
}

if [[ ! -d $result ]]; then
  [[ $(id -u) == 0 ]] || { echo "could not build the image $name in $cache: run the tests as root" >&2; exit 1; }
  # Other users must not reach its setuid programs.
  install -d -m 700 "$cache"
  exec 9>"$cache/lock"
  flock 9
fi
if [[ ! -d $result ]]; then
  echo "building the image $name${*:+ $*} in $result, once" >&2
  rm -rf "$partial"
  mkdir "$partial"
  umask 022
  # In a condition, bash would ignore the failures of the build's commands.
  (build "$@") >"$cache/$name.log" 2>&1 &
  if ! wait $!; then
    tail -n 5 "$cache/$name.log" >&2
    echo "could not build the image $name${*:+ $*}: a step failed. $cache/$name.log has its output" >&2
    exit 1
  fi
  rm -rf "$partial"
fi
echo "$result"
