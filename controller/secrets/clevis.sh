#!/bin/bash
# Runs clevis with these arguments. clevis calls tang with curl, and has no setting for a token or a time limit.

# Input, from the environment, because other users can read arguments: the address of tang, and optionally the token.
: "${TANG_URL:?}"

# shellcheck disable=SC2317,SC2329 # clevis calls it.
curl() {
  # A JWE names its own server, and the token must reach no other.
  if [[ ${*: -1} != "$TANG_URL"/* ]]; then
    echo 'the key was encrypted for another address' >&2
    return 1
  fi
  command curl --disable --show-error --max-time 10 --max-filesize 64k \
    --header @<(echo "${TANG_TOKEN:+Authorization: Bearer $TANG_TOKEN}") "$@"
}
export -f curl
exec clevis "$@"
