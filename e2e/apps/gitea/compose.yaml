services:
  server:
    image: gitea/gitea:1.25.4
    restart: always
    expose: [3000]
    environment:
      - USER_UID=1000
      - USER_GID=1000
      - GITEA__server__ROOT_URL=https://git.example.org/
    volumes:
      - data:/data
    x-photoncloud:
      routes:
        - host: git.example.org
volumes:
  data:
