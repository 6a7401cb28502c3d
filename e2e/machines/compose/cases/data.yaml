# What a container sees of its mounts, and what survives an update.
x-probe: &probe
  image: localhost/probe:1

services:
  named:
    <<: *probe
    hostname: rabbit
    stop_signal: SIGUSR1
    stop_grace_period: 20s
    volumes: ["data:/data", "filled:/www"]
    environment: { VERSION: $VERSION, KEEP: /data, SEE: /www }
  borrowing:
    <<: *probe
    volumes_from: ["named"]
    environment: { SEE: /www }
  declared:
    image: localhost/probe-with-volume:1
    volumes: ["outer:/var/lib/db", /anonymous]
    environment: { VERSION: $VERSION, KEEP: /var/lib/db /var/lib/db/data /anonymous }
  directories:
    <<: *probe
    volumes: ["./missing:/missing", "./present:/present:z", "./shown:/shown:ro,Z", "/srv/missing/deep:/absolute:Z"]
    environment: { VERSION: $VERSION, KEEP: /missing /present /absolute, SEE: /missing /present /shown /absolute }
  files:
    <<: *probe
    user: "1000"
    volumes: ["./public:/public:ro", "./private:/private:ro", "./writable:/writable"]
    configs: [{ source: settings, target: /settings }]
    secrets: [token]
    environment: { SEE: /public /private /writable /settings /run/secrets/token }

volumes: { data: {}, filled: {}, outer: {} }
configs:
  settings: { file: ./public }
secrets:
  token: { file: ./token }
