#!/bin/sh
# Prints `NAME=yes` for each command or shared library that the machine has. Changes nothing.

# Input: the names of commands, and the file names of libraries.
: "${tools:?}"

# Not those for 32-bit programs. An ordinary user has no /sbin in the PATH.
libraries=$(PATH=$PATH:/sbin ldconfig -p 2>/dev/null | grep -E 'x86-64|AArch64') || true
for tool in $tools; do
  if command -v "$tool" >/dev/null || echo "$libraries" | grep -qF "	$tool ("; then echo "$tool=yes"; fi
done
