#!/bin/sh -e
# print-backup.sh FLAG…: backs up the cluster on a controller's machine. Prints the result as JSON, and then the backup
# as one line of base64. Runs under `sh -e`.
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT

photoncloud-ctl cluster backup "$directory/backup" "$@" -o json
echo
base64 -w0 "$directory/backup"
