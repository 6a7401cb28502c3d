# Behind traefik.yaml. Traefik takes the port of `web` from a label, and that of `wiki` from Docker.
services:
  web:
    image: localhost/addresses:1
    networks: [default, proxy]
    deploy: { placement: { constraints: [node.id==node-1] } }
    expose: [5000]
    labels:
      traefik.enable: "true"
      traefik.docker.network: proxy
      traefik.http.routers.web.rule: Host(`web.example`)
      traefik.http.services.web.loadbalancer.server.port: "8080"
  wiki:
    image: localhost/addresses:1
    networks: [proxy]
    deploy: { placement: { constraints: [node.id==node-1] } }
    expose: [8080]
    labels:
      traefik.enable: "true"
      traefik.http.routers.wiki.rule: Host(`wiki.example`)

networks:
  proxy: { external: true }
