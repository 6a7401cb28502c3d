# A backend in thirteen services. Some check themselves by their own name, and one is called by the name of its container.
name: supabase

services:
  studio:
    container_name: supabase-studio
    image: supabase/studio:2025.12.17
    restart: unless-stopped
    volumes: ["./volumes/snippets:/app/snippets", "./volumes/functions:/app/edge-functions"]
    healthcheck:
      test:
        [
          CMD,
          node,
          -e,
          "fetch('http://studio:3000/api/platform/profile').then((r) => {if (r.status !== 200) throw new Error(r.status)})",
        ]
      timeout: 10s
      interval: 5s
      retries: 3
    depends_on:
      analytics:
        condition: service_healthy
    environment:
      HOSTNAME: "::"
      STUDIO_PG_META_URL: http://meta:8080
      POSTGRES_HOST: ${POSTGRES_HOST}
      POSTGRES_PORT: ${POSTGRES_PORT}
      SUPABASE_URL: http://kong:8000
      LOGFLARE_URL: http://analytics:4000

  kong:
    container_name: supabase-kong
    image: kong:2.8.1
    restart: unless-stopped
    ports: ["${KONG_HTTP_PORT}:8000/tcp", "${KONG_HTTPS_PORT}:8443/tcp"]
    volumes: ["./volumes/api/kong.yml:/home/kong/temp.yml:ro"]
    depends_on:
      analytics:
        condition: service_healthy
    environment:
      KONG_DATABASE: "off"
      KONG_DECLARATIVE_CONFIG: /home/kong/kong.yml
      SUPABASE_ANON_KEY: ${ANON_KEY}
    entrypoint: bash -c 'eval "echo \"$$(cat ~/temp.yml)\"" > ~/kong.yml && /docker-entrypoint.sh kong docker-start'

  auth:
    container_name: supabase-auth
    image: supabase/gotrue:v2.184.0
    restart: unless-stopped
    healthcheck:
      test: [CMD, wget, --no-verbose, --tries=1, --spider, "http://localhost:9999/health"]
      timeout: 5s
      interval: 5s
      retries: 3
    depends_on: &database
      db:
        condition: service_healthy
      analytics:
        condition: service_healthy
    environment:
      GOTRUE_API_PORT: 9999
      GOTRUE_DB_DATABASE_URL: postgres://supabase_auth_admin:${POSTGRES_PASSWORD}@${POSTGRES_HOST}:${POSTGRES_PORT}/${POSTGRES_DB}
      GOTRUE_DISABLE_SIGNUP: ${DISABLE_SIGNUP}

  rest:
    container_name: supabase-rest
    image: postgrest/postgrest:v14.1
    restart: unless-stopped
    depends_on: *database
    environment:
      PGRST_DB_URI: postgres://authenticator:${POSTGRES_PASSWORD}@${POSTGRES_HOST}:${POSTGRES_PORT}/${POSTGRES_DB}
    command: [postgrest]

  realtime:
    container_name: realtime-dev.supabase-realtime
    image: supabase/realtime:v2.68.0
    restart: unless-stopped
    depends_on: *database
    healthcheck:
      test:
        [
          CMD-SHELL,
          'curl -sSfL --head -o /dev/null -H "Authorization: Bearer $$ANON_KEY" http://localhost:4000/api/tenants/realtime-dev/health',
        ]
      timeout: 5s
      interval: 30s
      retries: 3
      start_period: 10s
    environment:
      PORT: 4000
      ANON_KEY: ${ANON_KEY}
      DB_HOST: ${POSTGRES_HOST}
      DB_PORT: ${POSTGRES_PORT}
      ERL_AFLAGS: -proto_dist inet_tcp

  storage:
    container_name: supabase-storage
    image: supabase/storage-api:v1.33.0
    restart: unless-stopped
    volumes: ["./volumes/storage:/var/lib/storage"]
    healthcheck:
      test: [CMD, wget, --no-verbose, --tries=1, --spider, "http://storage:5000/status"]
      timeout: 5s
      interval: 5s
      retries: 3
      start_period: 10s
    depends_on:
      db:
        condition: service_healthy
      rest:
        condition: service_started
      imgproxy:
        condition: service_started
    environment:
      POSTGREST_URL: http://rest:3000
      IMGPROXY_URL: http://imgproxy:5001

  imgproxy:
    container_name: supabase-imgproxy
    image: darthsim/imgproxy:v3.30.1
    restart: unless-stopped
    volumes: ["./volumes/storage:/var/lib/storage"]
    healthcheck:
      test: [CMD, imgproxy, health]
      timeout: 5s
      interval: 5s
      retries: 3
    environment:
      IMGPROXY_BIND: ":5001"

  meta:
    container_name: supabase-meta
    image: supabase/postgres-meta:v0.95.1
    restart: unless-stopped
    depends_on: *database
    environment:
      PG_META_PORT: 8080
      PG_META_DB_HOST: ${POSTGRES_HOST}

  functions:
    container_name: supabase-edge-functions
    image: supabase/edge-runtime:v1.69.28
    restart: unless-stopped
    volumes: ["./volumes/functions:/home/deno/functions", "deno-cache:/root/.cache/deno"]
    depends_on:
      analytics:
        condition: service_healthy
    environment:
      SUPABASE_URL: http://kong:8000
      SUPABASE_DB_URL: postgresql://postgres:${POSTGRES_PASSWORD}@${POSTGRES_HOST}:${POSTGRES_PORT}/${POSTGRES_DB}
    command: [start, --main-service, /home/deno/functions/main]

  analytics:
    container_name: supabase-analytics
    image: supabase/logflare:1.27.0
    restart: unless-stopped
    healthcheck:
      test: [CMD, curl, "http://localhost:4000/health"]
      timeout: 5s
      interval: 5s
      retries: 10
    depends_on:
      db:
        condition: service_healthy
    environment:
      DB_HOSTNAME: ${POSTGRES_HOST}
      DB_PORT: ${POSTGRES_PORT}

  db:
    container_name: supabase-db
    image: supabase/postgres:15.8.1.085
    restart: unless-stopped
    volumes:
      - ./volumes/db/roles.sql:/docker-entrypoint-initdb.d/init-scripts/99-roles.sql
      - ./volumes/db/data:/var/lib/postgresql/data
      - db-config:/etc/postgresql-custom
    healthcheck:
      test: [CMD, pg_isready, -U, postgres, -h, localhost]
      interval: 5s
      timeout: 5s
      retries: 10
    depends_on:
      vector:
        condition: service_healthy
    environment:
      POSTGRES_HOST: /var/run/postgresql
      PGPORT: ${POSTGRES_PORT}
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    command: [postgres, -c, config_file=/etc/postgresql/postgresql.conf, -c, log_min_messages=fatal]

  vector:
    container_name: supabase-vector
    image: timberio/vector:0.28.1-alpine
    restart: unless-stopped
    volumes:
      - ./volumes/logs/vector.yml:/etc/vector/vector.yml:ro
      - ${DOCKER_SOCKET_LOCATION}:/var/run/docker.sock:ro
    healthcheck:
      test: [CMD, wget, --no-verbose, --tries=1, --spider, "http://vector:9001/health"]
      timeout: 5s
      interval: 5s
      retries: 3
    command: [--config, /etc/vector/vector.yml]
    security_opt: ["label=disable"]

  supavisor:
    container_name: supabase-pooler
    image: supabase/supavisor:2.7.4
    restart: unless-stopped
    ports: ["${POSTGRES_PORT}:5432", "${POOLER_PROXY_PORT_TRANSACTION}:6543"]
    volumes: ["./volumes/pooler/pooler.exs:/etc/pooler/pooler.exs:ro"]
    healthcheck:
      test: [CMD, curl, -sSfL, --head, -o, /dev/null, "http://127.0.0.1:4000/api/health"]
      interval: 10s
      timeout: 5s
      retries: 5
    depends_on: *database
    environment:
      PORT: 4000
      DATABASE_URL: ecto://supabase_admin:${POSTGRES_PASSWORD}@db:${POSTGRES_PORT}/_supabase
    command:
      [/bin/sh, -c, '/app/bin/migrate && /app/bin/supavisor eval "$$(cat /etc/pooler/pooler.exs)" && /app/bin/server']

volumes:
  db-config:
  deno-cache:
