#!/bin/sh
# Prints `missing` if the machine has apt, but no source for a repository. Changes nothing.

# Input: the usual files of the repository's key, and of its source in sources.list.d.
: "${key_file:?}" "${source_file:?}"

# A source of another name may use the key. A key alone, or a file with `~`, is left from an interrupted command.
has_source() {
  directory=$(dirname "$source_file")
  [ -e "$source_file" ] || grep -RqsF --exclude='*~' "$key_file" "$directory" "${directory%.d}"
}

if command -v apt-get >/dev/null && ! has_source; then echo missing; fi
