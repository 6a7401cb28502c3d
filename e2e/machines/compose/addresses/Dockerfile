FROM localhost/busybox:1
COPY . /
RUN mkdir -p /var/lib/nginx /var/log/nginx /run /www/cgi-bin \
  && echo nobody:x:65534:65534::/:/bin/false >/etc/passwd && echo nogroup:x:65534: >/etc/group \
  && printf '%s\n' '#!/bin/sh' 'printf "Content-Type: text/plain\r\n\r\n"' 'echo $REMOTE_ADDR $HTTP_X_PHOTONCLOUD_PEER' >/www/cgi-bin/caller \
  && chmod +x /www/cgi-bin/caller
CMD trap exit TERM; peer 5000; httpd -p 0.0.0.0:8000 -h /tmp; httpd -f -p 0.0.0.0:8080 -h /www & wait
