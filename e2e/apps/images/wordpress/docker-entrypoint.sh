#!/bin/sh
# Behaves like the entrypoint of WordPress's official image. It fills only an empty volume, so a new image updates
# Apache and PHP, but not WordPress.
set -e
[ "$1" = apache2-foreground ] || exec "$@"

if [ ! -e index.php ]; then
  echo "WordPress not found in $PWD - copying now..."
  tar --create --directory /usr/src/wordpress --owner www-data --group www-data . | tar --extract --no-overwrite-dir
fi

if [ ! -s wp-config.php ]; then
  sed "s/RANDOM/$(cat /proc/sys/kernel/random/uuid)/" /usr/src/wordpress/wp-config-docker.php >wp-config.php
  chown www-data: wp-config.php
fi
exec "$@"
