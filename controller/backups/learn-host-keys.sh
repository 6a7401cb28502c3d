#!/bin/sh -e
# learn-host-keys.sh COMMAND…: becomes the command, whose descriptor 3 is a known_hosts file with all keys of a server.
# Runs under `sh -e`. Only the server with the pinned key can add one.

# Input: the server, its pinned key, and the flags of OpenSSH, which call it `target`.
: "${host:?}" "${port:?}" "${host_key?}" "${ssh_flags:?}"

keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT
echo "target $host_key" >"$keys/ssh"

eval "sftp -b /dev/null $ssh_flags"' -oUserKnownHostsFile="$keys/ssh" "$host"'
sed "s/^target/[*]:$port/" "$keys/ssh" >"$keys/rclone"

exec 3<"$keys/rclone"
rm -r "$keys"
exec "$@"
