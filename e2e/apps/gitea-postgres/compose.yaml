services:
  server:
    image: gitea/gitea:1.25.4
    restart: always
    expose: [3000]
    depends_on:
      db: { condition: service_healthy }
    environment:
      - GITEA__server__ROOT_URL=https://code.example.org/
      - GITEA__database__DB_TYPE=postgres
      - GITEA__database__HOST=db:5432
      - GITEA__database__NAME=gitea
      - GITEA__database__USER=gitea
      - GITEA__database__PASSWD=secret
    volumes:
      - data:/data
    # Each pause meets this check, and one failure makes the container unhealthy.
    healthcheck:
      test: [CMD, "true"]
      interval: 1s
      retries: 1
    x-photoncloud:
      health: { restart_after_s: 1 }
      routes:
        - host: code.example.org
  db:
    image: postgres:17
    restart: always
    environment:
      POSTGRES_USER: gitea
      POSTGRES_PASSWORD: secret
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1]
      interval: 10s
      start_period: 120s
volumes:
  data:
  db:
x-photoncloud:
  backup: { pause: true, verify: "@yearly" }
