#!/bin/sh
# Prints these properties of the units each second: one line for all units, with a space between the properties.
# Usage: watch-units.sh PROPERTY,… UNIT…
properties=$1
shift
while states=$(systemctl show --property="$properties" "$@"); do
  # A semicolon takes the place of the empty line between two units.
  echo "$states" | sed 's/^$/;/' | paste -s -d ' ' || exit
  sleep 1
done
