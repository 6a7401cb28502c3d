# SUITE: Miniflux of this suite of Debian.
add_busybox "$1" miniflux
