#!/bin/sh
# Prints `NAME=yes` for each command or shared library that the machine has. Changes nothing.

# Input: the names of commands, and the file names of libraries.
: "${tools:?}"

libraries=$(/sbin/ldconfig -p 2>/dev/null) || true
for tool in $tools; do
  if command -v "$tool" >/dev/null || echo "$libraries" | grep -qF "	$tool ("; then echo "$tool=yes"; fi
done
