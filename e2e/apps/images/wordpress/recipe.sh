# SUITE THEME: WordPress of this suite of Debian with its default theme, in Apache with PHP.
# shellcheck shell=bash
: "${recipe:?}"
add_debian "$1" wordpress "wordpress-theme-$2" apache2 libapache2-mod-php php-mysql php-xml
add_user www-data 33 /var/www

# Debian replaces bundled libraries by symlinks, and has its own way to configure WordPress.
mkdir -p usr/src/wordpress
cat usr/share/ca-certificates/mozilla/* >etc/ssl/certs/ca-certificates.crt
chroot . cp -rL /usr/share/wordpress/. /var/lib/wordpress/. /usr/src/wordpress/
rm -rf usr/share/wordpress var/lib/wordpress usr/src/wordpress/{.htaccess,wp-config.php} var/www/html
cp "$recipe/wp-config-docker.php" usr/src/wordpress/
install -d -o 33 -g 33 -m 1777 var/www/html

# The install scripts would enable these extensions of PHP.
php=$(basename etc/php/*)
mkdir -p "etc/php/$php/apache2/conf.d"
cp "usr/lib/php/$php/php.ini-production" "etc/php/$php/apache2/php.ini"
echo 'expose_php = On' >>"etc/php/$php/apache2/php.ini"
for file in usr/share/php"$php"-*/*/*.ini; do
  priority=$(sed -n 's/^; priority=//p' "$file")
  cp "$file" "etc/php/$php/apache2/conf.d/${priority:-20}-${file##*/}"
done

ln -s "libphp$php.so" usr/lib/apache2/modules/libphp.so
cp "$recipe/apache2.conf" etc/apache2/
install "$recipe/docker-entrypoint.sh" "$recipe/apache2-foreground" usr/local/bin/
