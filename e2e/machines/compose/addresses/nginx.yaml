services:
  nginx:
    image: localhost/addresses:1
    command: [nginx, -g, daemon off;]
    ports: ["8002:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    deploy: &first { placement: { constraints: [node.id==node-1] } }
  api:
    image: localhost/addresses:1
    expose: [8080]
    deploy: *first
