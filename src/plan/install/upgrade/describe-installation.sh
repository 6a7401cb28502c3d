#!/bin/sh
# Prints what `upgrade` must know about a machine, as lines `NAME=VALUE`. Changes nothing.

# Input: paths of an installation, and a word `PROGRAM=FILE` for the settings of each program.
: "${current:?}" "${previous:?}" "${revert_unit:?}" "${ca:?}" "${settings:?}"

echo "current=$(cat "$current/release.json" 2>/dev/null)"
echo "previous=$(cat "$previous/release.json" 2>/dev/null)"
[ ! -e "$revert_unit" ] || echo trial=yes
[ ! -d "$ca" ] || echo ca=yes

for setting in $settings; do
  [ ! -e "${setting#*=}" ] || echo "${setting%%=*}=yes"
done
