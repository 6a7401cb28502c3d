services:
  web:
    image: miniflux/miniflux:2.2.6
    restart: unless-stopped
    expose: [8080]
    depends_on: [db]
    environment:
      DATABASE_URL: postgres://miniflux:secret@db/miniflux?sslmode=disable
      BASE_URL: https://news.example.org
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: anna
      ADMIN_PASSWORD: correct-horse-battery
    x-photoncloud:
      routes:
        - host: news.example.org
  db:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_USER: miniflux
      POSTGRES_PASSWORD: secret
      POSTGRES_DB: miniflux
    volumes:
      - db:/var/lib/postgresql/data
volumes:
  db:
