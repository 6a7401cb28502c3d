# Which addresses answer, and which address the callee sees.
x-probe: &probe
  image: localhost/probe:1
  expose: [6000]

services:
  server:
    <<: *probe
    labels: { role: server }
    environment: { PEER: "6000", REACH: caller }
  caller:
    <<: *probe
    environment: { PEER: "6000", REACH: server caller apart, LOOKUP: server }
  apart:
    <<: *probe
    networks: [inner]
    labels: { role: apart }
    expose: []
    environment: { PEER: "6000", FIXED: 172.23.0.8 }
  watcher:
    <<: *probe
    image: localhost/probe-with-docker:1
    labels: { role: watcher }
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    environment: { PEER: "6000" }
  resolver:
    <<: *probe
    networks: { static: { ipv4_address: 172.23.0.8 } }
    environment: { PEER: 53 6000, FIXED: 172.23.0.8 172.23.0.9 }
  fixed:
    <<: *probe
    networks: { static: { ipv4_address: 172.23.0.9 } }
    dns: [172.23.0.8]
    environment: { PEER: "6000", REACH: resolver, FIXED: 172.23.0.8, LOOKUP: outside.example resolver }

networks:
  inner:
  static: { ipam: { config: [{ subnet: 172.23.0.0/24 }] } }
