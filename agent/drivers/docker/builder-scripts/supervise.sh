#!/bin/sh -e
# Runs the script in the first line of its input, which is in base64, until that input closes. Runs under `sh -e`.
exec 2>&1 3<&0 4<&-
head -n 1 | base64 -d >/run/script

trap 'exit 1' TERM
(
  cat <&3
  kill 1
) &

sh -e /run/script 3<&- &
wait $!
