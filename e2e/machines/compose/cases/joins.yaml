# Containers in the namespaces of another service, which has access to the machine. An update changes only that service.
x-probe: &probe
  image: localhost/probe:1

services:
  vpn:
    <<: *probe
    container_name: tunnel
    hostname: named
    command: [$VERSION]
    cap_add: [NET_ADMIN]
    devices: ["/dev/zero:/dev/net/tun"]
    ports: ["8112:8112"]
    healthcheck: { test: [CMD, "true"], interval: 1s }
    environment: { TCP: "7000", CALL: "localhost:8112" }
  named-app:
    <<: *probe
    network_mode: service:vpn
    depends_on: { vpn: { condition: service_healthy } }
    healthcheck: { test: [CMD, sh, -c, "call | grep -q 'localhost:7000=tcp'"], interval: 1s }
    environment: { TCP: "8112", CALL: "localhost:7000 vpn:7000 caller:7001" }
  named-both:
    <<: *probe
    network_mode: service:vpn
    pid: service:vpn
    environment: { CALL: "localhost:8112" }
  watcher:
    <<: *probe
    pid: service:vpn
    environment: { CALL: "localhost:7000 vpn:7000" }
  caller:
    <<: *probe
    environment: { TCP: "7001", CALL: "vpn:8112 tunnel:8112 $MACHINE:8112 named-app:8112" }
