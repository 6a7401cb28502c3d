# Files: PHP behind a web server of one's own image. Both and the cron service use the same volume.
services:
  db:
    image: postgres:17-alpine
    restart: always
    volumes: ["db:/var/lib/postgresql/data"]
    env_file: [db.env]

  redis:
    image: redis:alpine
    restart: always

  app:
    image: nextcloud:fpm-alpine
    restart: always
    volumes: ["nextcloud:/var/www/html"]
    environment:
      - POSTGRES_HOST=db
      - REDIS_HOST=redis
    env_file: [db.env]
    depends_on: [db, redis]

  web:
    build: ./web
    restart: always
    ports: ["127.0.0.1:8080:80"]
    volumes: ["nextcloud:/var/www/html:ro"]
    depends_on: [app]

  cron:
    image: nextcloud:fpm-alpine
    restart: always
    volumes: ["nextcloud:/var/www/html"]
    entrypoint: /cron.sh
    depends_on: [db, redis]

volumes:
  db:
  nextcloud:
