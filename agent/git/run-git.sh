#!/bin/sh -e
# run-git.sh DIRECTORY COMMANDS ARGUMENT…: runs a line of commands in a directory, which read the arguments as `$1` and
# so on. Runs under `sh -e`, in the sandbox. The private key in $KEY becomes the file of ssh.

# With SIGXFSZ, git would not say that a file is too large.
trap '' XFSZ

umask 077
printf '%s\n' "$KEY" >/tmp/key
unset KEY

cd "$1"
commands=$2
shift 2
eval "$commands"
