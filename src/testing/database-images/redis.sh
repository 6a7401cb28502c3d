#!/bin/sh
# Behaves like the entrypoint of Redis's official image.
set -e
# shellcheck source=entrypoint.sh
. /usr/local/lib/entrypoint.sh
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"
become redis . "$@"
# The official image is built with this default.
exec "$@" --protected-mode no
