# What hooks see, and when they run. Each appends a line to a file of the volume.
x-note: &note "echo $$0 $$VERSION $$FROM $$(id -u) $$(pwd) $$(cat /data/signal 2>/dev/null) $$(echo | nc -w 1 peer 7000) >>/data/hooks"

services:
  peer:
    image: localhost/probe:1
    environment: { TCP: 7000 }
    healthcheck: { test: "netstat -ltn | grep -q :7000", interval: 1s }
  prepared:
    image: localhost/probe:1
    user: "1000"
    working_dir: /www
    volumes: ["data:/data"]
    depends_on: { peer: { condition: service_healthy } }
    environment: { VERSION: $VERSION, FROM: service, KEEP: /data }
    pre_start:
      - command: [sh, -c, "touch /data/hooks; chown -R 1000 /data"]
      - command: [sh, -c, *note, plain]
      - {
          image: "localhost/probe-with-volume:1",
          command: [sh, -c, *note, own],
          user: "1000",
          working_dir: /bin,
          environment: [FROM=hook],
        }
    post_start:
      - command: [sh, -c, *note, after]
      - { command: [sh, -c, *note, root], user: "0", working_dir: /bin, environment: { FROM: hook } }
      - command: [sh, -c, "cat /proc/1/cmdline | xargs -0 >>/data/hooks"]
      - { command: [sh, -c, "mkdir -p /tmp; touch /tmp/hook"], user: "0" }

volumes: { data: {} }
