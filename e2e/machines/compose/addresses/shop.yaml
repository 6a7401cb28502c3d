# `client` may call `server`, and only `friend` may call `vault`.
x-near: &near
  image: localhost/addresses:1
  expose: [5000]
  deploy: { placement: { constraints: [node.id==node-1] } }

services:
  client:
    <<: *near
    deploy: { placement: { constraints: [node.id==node-2] } }
  server:
    <<: *near
    ports: [{ target: 8080, host_ip: 127.0.0.1, app_protocol: http }]
  vault: { <<: *near, networks: [inner] }
  friend: { <<: *near, networks: [inner] }

networks:
  inner:
