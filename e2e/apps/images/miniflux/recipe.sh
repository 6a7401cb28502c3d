# SUITE: Miniflux of this suite of Debian.
# shellcheck shell=bash
add_busybox "$1" miniflux
