# Debian's servers, with users, volumes and entrypoints like those of their official images.
FROM localhost/busybox:1 AS base
ADD files.tar /
COPY entrypoint /bin/entrypoint
RUN mkdir -p /etc /run/sshd \
  && printf '%s\n' root:x:0:0::/tmp:/bin/sh sshd:x:60:60::/:/bin/false postgres:x:70:70::/var/lib/postgresql:/bin/sh \
    rabbitmq:x:999:999::/var/lib/rabbitmq:/bin/sh mosquitto:x:1883:1883::/:/bin/false app:x:1000:1000::/tmp:/bin/sh \
    mysql:x:998:998::/:/bin/false >/etc/passwd \
  && awk -F: '{ print $1 ":x:" $4 ":" }' /etc/passwd >/etc/group \
  && ln -s /usr/lib/rabbitmq/lib/rabbitmq_server-* /usr/lib/rabbitmq/current && ln -s /bin/env /usr/bin/env
ENV PATH=/usr/lib/postgresql/15/bin:/usr/lib/rabbitmq/current/sbin:/usr/sbin:/usr/bin:/sbin:/bin

FROM base AS postgres
ENV PGDATA=/var/lib/postgresql/data
RUN mkdir -p /var/run/postgresql $PGDATA && chown -R postgres /var/run/postgresql /var/lib/postgresql
VOLUME /var/lib/postgresql/data
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["entrypoint"]
CMD ["postgres"]

FROM base AS rabbitmq
ENV HOME=/var/lib/rabbitmq RABBITMQ_LOGS=- LANG=C.UTF-8
RUN mkdir -p /var/lib/rabbitmq /var/log/rabbitmq /etc/rabbitmq && chown rabbitmq /var/log/rabbitmq \
  && echo 'loopback_users.guest = false' >/etc/rabbitmq/rabbitmq.conf
VOLUME /var/lib/rabbitmq
EXPOSE 4369 5671 5672 25672
ENTRYPOINT ["entrypoint"]
CMD ["rabbitmq-server"]

FROM base AS mosquitto
VOLUME ["/mosquitto/data", "/mosquitto/log"]
EXPOSE 1883
ENTRYPOINT ["entrypoint"]
CMD ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]

FROM base AS caddy
RUN setcap cap_net_bind_service=+ep /usr/bin/caddy
EXPOSE 80 443 443/udp 2019
CMD ["caddy", "file-server", "--root", "/www"]

FROM base AS sshd
RUN mkdir -p /etc/ssh /etc/services/sshd && ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key \
  && printf '#!/bin/sh\nexec /usr/sbin/sshd -D -e -f /dev/null\n' >/etc/services/sshd/run && chmod +x /etc/services/sshd/run
ENTRYPOINT ["s6-svscan", "/etc/services"]
CMD []

FROM base AS mariadb
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["entrypoint"]
CMD ["mariadbd"]

FROM base AS wordpress
ENV PHP_CLI_SERVER_WORKERS=4
WORKDIR /var/www/html
VOLUME /var/www/html
EXPOSE 80
STOPSIGNAL SIGINT
ENTRYPOINT ["entrypoint"]
CMD ["php8.2", "-d", "extension=mysqlnd", "-d", "extension=mysqli", "-d", "display_errors=stderr", "-S", "0.0.0.0:80"]

FROM base AS client
ENTRYPOINT ["tini", "--", "gosu", "app"]
CMD ["sleep", "3600"]
