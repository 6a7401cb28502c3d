services:
  traefik:
    image: localhost/traefik:1
    command: [--providers.docker, --providers.docker.exposedbydefault=false, "--entrypoints.web.address=:80"]
    ports: ["8001:80"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    networks: [proxy]
    deploy: { placement: { constraints: [node.id==node-1] } }

networks:
  proxy: { name: proxy }
