#!/usr/bin/env bash
# Installs the real parts that tests and the demo need: etcd, etcdctl, Docker, iptables, nftables, Caddy, a static
# busybox, openssl, tools for network namespaces, an image registry, an ACME server, BIND, shells, Prometheus, and
# clients and databases for tests of the mesh, with gRPC for Go and Python, Chromium, and programs that need the
# capabilities of a container.
# debootstrap builds the root file system of booted machines.
# `all` also installs the servers that only `make test-real` puts into images, and the tools that check packages.
# `bench-mesh` also installs the proxies for the benchmark of the mesh, and its load generators.
# `vm` installs only what `make test-vm` adds: qemu, swtpm, and the tools for its disks and for bundles of RAUC.
# `package` installs only the tools of `make package`.
# `sign` installs only the tools of src/package/sign-release.sh.
# `check` installs only shellcheck, for `make check`.
# `list` only prints the commands.
# As root on Debian it installs missing packages; elsewhere it lists them and fails.
set -euo pipefail

declare -A package_of=(
  [etcd]=etcd-server [etcdctl]=etcd-client [caddy]=caddy [dockerd]=docker.io [docker]=docker.io [docker-registry]=docker-registry
  [iptables]=iptables [nft]=nftables [busybox]=busybox-static [openssl]=openssl [curl]=curl [ip]=iproute2
  [perl]=perl [nsenter]=util-linux [debootstrap]=debootstrap
  [wrk]=wrk [h2load]=nghttp2-client [redis-server]=redis-server [redis-cli]=redis-tools [pg_ctlcluster]=postgresql [psql]=postgresql-client
  [mariadb]=mariadb-client-core [mariadbd]=mariadb-server-core [go]=golang-go [musl-gcc]=musl-tools [pebble]=pebble [named]=bind9
  [zsh]=zsh [fish]=fish [promtool]=prometheus [shellcheck]=shellcheck
  [tini]=tini [setcap]=libcap2-bin [sshd]=openssh-server [ssh]=openssh-client [age]=age [gosu]=gosu [chromium]=chromium
)
# Modules and libraries have no command to look for.
declare -A file_of=(
  [golang-google-grpc-dev]=/usr/share/gocode/src/google.golang.org/grpc/server.go
  [python3-grpcio]=/usr/lib/python3/dist-packages/grpc/__init__.py
)
if [[ ${1:-} == all ]]; then
  package_of+=([rabbitmq-server]=rabbitmq-server [amqp-get]=amqp-tools [mosquitto]=mosquitto [mosquitto_sub]=mosquitto-clients)
  package_of+=([s6-svscan]=s6 [php]=php-cli [nginx]=nginx [rclone]=rclone [wat2wasm]=wabt)
  package_of+=([zbarimg]=zbar-tools)
  package_of+=([mariadb-dump]=mariadb-client [rsync]=rsync [restic]=restic [getfattr]=attr [setfacl]=acl [sqlite3]=sqlite3)
  package_of+=([rpmbuild]=rpm [qemu-aarch64-static]=qemu-user-static [man]=man-db [dpkg-scanpackages]=dpkg-dev)
  package_of+=([apt-ftparchive]=apt-utils [gpg]=gpg [gpg-agent]=gpg-agent [gpgv]=gpgv)
  file_of+=([libstdc++6-arm64-cross]=/usr/aarch64-linux-gnu/lib/libstdc++.so.6)
  file_of+=([libatomic1-arm64-cross]=/usr/aarch64-linux-gnu/lib/libatomic.so.1)
  file_of+=([wordpress]=/usr/share/wordpress/index.php [php-mysql]=/usr/share/php8.2-mysql/mysql/mysqli.ini)
fi
if [[ ${1:-} == bench-mesh ]]; then
  package_of+=([haproxy]=haproxy [nginx]=nginx [stunnel4]=stunnel4)
  file_of+=([libnginx-mod-stream]=/usr/lib/nginx/modules/ngx_stream_module.so)
fi
if [[ ${1:-} == package ]]; then
  package_of=([dpkg-deb]=dpkg [rpmbuild]=rpm)
  file_of=()
fi
if [[ ${1:-} == sign ]]; then
  package_of=([apt-ftparchive]=apt-utils [gpg]=gpg [gpg-agent]=gpg-agent)
  file_of=()
fi
if [[ ${1:-} == check ]]; then
  package_of=([shellcheck]=shellcheck)
  file_of=()
fi
if [[ ${1:-} == vm ]]; then
  package_of=([qemu-system-x86_64]=qemu-system-x86 [qemu-img]=qemu-utils [mkfs.ext4]=e2fsprogs [rauc]=rauc [mksquashfs]=squashfs-tools)
  package_of+=([grub-mkimage]=grub-common [openssl]=openssl [swtpm]=swtpm)
  file_of=([grub-pc-bin]=/usr/lib/grub/i386-pc/boot.img)
fi
if [[ ${1:-} == list ]]; then
  printf '%s\n' "${!package_of[@]}"
  exit
fi
export PATH="$PATH:/usr/sbin:/sbin"

missing=()
for command in "${!package_of[@]}"; do
  command -v "$command" >/dev/null || missing+=("$command")
done
# A dynamically linked busybox can't run in an empty image.
if [[ ${package_of[busybox]:-} ]] && command -v busybox >/dev/null && ldd "$(command -v busybox)" >/dev/null 2>&1; then missing+=(busybox); fi
for package in "${!file_of[@]}"; do
  [[ -e ${file_of[$package]} ]] && continue
  package_of[$package]=$package
  missing+=("$package")
done
((${#missing[@]} == 0)) && exit 0

packages=()
for command in "${missing[@]}"; do packages+=("${package_of[$command]}"); done

if [[ $(id -u) != 0 ]] || ! command -v apt-get >/dev/null; then
  echo "missing: ${missing[*]}" >&2
  echo "install them (Debian's packages: ${packages[*]}), or run this script as root on Debian" >&2
  exit 1
fi

log=$(mktemp)
trap 'rm -f "$log"' EXIT
echo "installing ${packages[*]}"
# The packages' services must not start: the project starts its own copies.
policy=/usr/sbin/policy-rc.d
if [[ ! -e $policy ]]; then
  printf '#!/bin/sh\nexit 101\n' >"$policy"
  chmod +x "$policy"
  trap 'rm -f "$log" "$policy"' EXIT
fi
if ! { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${packages[@]}"; } >"$log" 2>&1; then
  tail -n 20 "$log" >&2
  echo "could not install ${packages[*]}" >&2
  exit 1
fi
