# As users write it. A change of VERSION replaces every container.
services:
  db:
    image: localhost/postgres:1
    environment: { POSTGRES_PASSWORD: secret, VERSION: $VERSION }
    volumes: ["data:/var/lib/postgresql"]
    healthcheck: { test: pg_isready -h 127.0.0.1 -U postgres, interval: 2s, start_period: 5m }
  mq:
    image: localhost/rabbitmq:1
    hostname: rabbit
    environment: { VERSION: $VERSION }
    stop_grace_period: 2m
    healthcheck: { test: 'netstat -ltn | grep -q ":5672 "', interval: 2s, start_period: 5m }
  mqtt:
    image: localhost/mosquitto:1
    environment: { VERSION: $VERSION }
    volumes: ["./mosquitto.conf:/mosquitto/config/mosquitto.conf", "./mqtt:/mosquitto/data"]
  web:
    image: localhost/caddy:1
    user: app
    environment: { VERSION: $VERSION }
    ports: ["8080:80"]
  ssh:
    image: localhost/sshd:1
    environment: { VERSION: $VERSION }
  client:
    image: localhost/client:1
    environment: { PGPASSWORD: secret, VERSION: $VERSION }
    depends_on: { db: { condition: service_healthy }, mq: { condition: service_healthy } }

volumes: { data: {} }
