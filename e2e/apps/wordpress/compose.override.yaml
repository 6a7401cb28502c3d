# Makes the first start of MariaDB as slow as on a small server. Otherwise it may listen before WordPress is ready.
services:
  db:
    configs:
      - source: slow-start
        target: /docker-entrypoint-initdb.d/slow-start.sql
configs:
  slow-start:
    content: DO SLEEP(20);
