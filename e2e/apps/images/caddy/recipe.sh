# Debian's Caddy, with the directories and the default site of the official image.
# shellcheck shell=bash
add_busybox trixie caddy media-types
mkdir -p config/caddy data/caddy srv usr/share/caddy
printf ':80 {\n\troot * /usr/share/caddy\n\tfile_server\n}\n' >etc/caddy/Caddyfile
echo '<title>Caddy works!</title>' >usr/share/caddy/index.html
