#!/usr/bin/env bash
# files.sh [PACKAGE…]: prints an archive with the files of these packages on this machine, and the libraries that they
# need.
# The default is all servers and clients of the Dockerfile.
set -euo pipefail
mapfile -t erlang < <(dpkg-query --show --showformat '${db:Status-Abbrev}${Package}\n' 'erlang-*' | sed -n 's/^ii //p')
packages=(
  postgresql-15 postgresql-client-15 rabbitmq-server amqp-tools mosquitto mosquitto-clients caddy libcap2-bin
  mariadb-server-core mariadb-client-core wordpress php8.2-cli php8.2-mysql tzdata
  openssh-server openssh-client s6 tini gosu "${erlang[@]}"
)
(($# == 0)) || packages=("$@")
listed=$(dpkg --listfiles "${packages[@]}") || { echo 'run `e2e/setup.sh all` as root, as `make test-real` does' >&2; exit 1; }
files=$(grep -E '^/(usr|sbin|bin|lib)/' <<<"$listed" | grep -vE '/(doc|man|locale|bitcode|systemd)/|llvmjit')
programs=$(grep -E '/s?bin/|\.so$|/openssh/' <<<"$files")
libraries=$({ xargs ldd <<<"$programs" 2>/dev/null || true; } | grep -oP '/\S+(?= \(0x)' | sort -u)
tar --create --dereference --hard-dereference --no-recursion --ignore-failed-read --files-from - <<<"$files"$'\n'"$libraries" 2>/dev/null
