#!/bin/sh
# Calls each NAME:PORT or NAME:PORT/udp in CALL, and prints the answers as NAME=VALUE lines.
for target in $CALL; do
  name=${target%%:*} port=${target#*:}
  case $port in
    */udp) answer=$(udp-echo "${port%/udp}" "$(nslookup -type=a "$name" | sed -n 's/^Address: \([0-9.]*\)$/\1/p' | head -n 1)") ;;
    *) answer=$(timeout 3 nc "$name" "$port" -e sh -c 'head -n 1 >&3' 3>&1) ;;
  esac 2>/dev/null
  echo "call $target=$answer"
done
# As nginx does with `resolver 127.0.0.11`.
for target in $RESOLVE; do
  address=$(nslookup -type=a "${target%%:*}." 127.0.0.11 | sed -n 's/^Address: \([0-9.]*\)$/\1/p' | head -n 1)
  echo "resolve $target=$(timeout 3 nc "$address" "${target#*:}" -e sh -c 'head -n 1 >&3' 3>&1 2>/dev/null)"
done
