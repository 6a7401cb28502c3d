# What a container sees of itself.
x-probe: &probe
  image: localhost/probe:1

services:
  plain:
    <<: *probe
    runtime: runc
    platform: linux/$ARCH
    privileged: false
    pull_policy: missing
    attach: false
    develop: { watch: [{ path: present, action: restart }] }
    cpu_count: 1
    cpu_percent: 50
  built:
    build: { context: present, args: { TEXT: given } }
  identity:
    <<: *probe
    hostname: rabbit
    domainname: example.test
    tty: true
    stdin_open: true
    container_name: named
    user: "1000:1000"
    group_add: ["50"]
    working_dir: /www
    init: true
    labels: { example.key: value }
    label_file: labels.env
    restart: unless-stopped
    profiles: [all]
  variables:
    <<: *probe
    env_file: variables.env
    environment:
      PLAIN: text
      EMPTY: ""
      discovery.type: single-node
      UNSET:
      # The image sets it.
      PORT:
      FROM_FILE: overridden
      DOLLAR: $$HOME
      INTERPOLATED: ${MISSING:-default}
    command: one 'two words' "three \"quoted\""
  entry:
    <<: *probe
    entrypoint: [/bin/probe, first]
    command: [second]
    cpu_period: 100000
    cpu_quota: 25000
    network_mode: none
    logging: { driver: json-file, options: { max-size: 1m } }
    scale: 1
  limits:
    <<: *probe
    cpus: 0.5
    cpuset: "0"
    cpu_shares: 512
    mem_reservation: 32m
    memswap_limit: 64m
    mem_limit: 64m
    pids_limit: 100
    shm_size: 16m
    ulimits: { nofile: { soft: 500, hard: 1000 }, core: 0 }
    sysctls: { net.core.somaxconn: 321 }
    extra_hosts: ["example.test:192.0.2.1"]
    environment: { SEE: /proc/sys/net/core/somaxconn }
  deployed:
    <<: *probe
    deploy: { resources: { limits: { cpus: "0.25", memory: 32m, pids: 50 } } }
    dns: [192.0.2.53]
    dns_search: [example.test]
    dns_opt: ["ndots:2"]
    healthcheck: { test: [CMD, "true"], interval: 40s, timeout: 9s, retries: 4, start_period: 5m, start_interval: 2s }
  hardened:
    <<: *probe
    read_only: true
    cap_drop: [ALL]
    cap_add: [CHOWN]
    security_opt: ["no-new-privileges:true"]
    tmpfs: ["/scratch:size=1m,mode=750,exec"]
    environment: { SEE: /scratch }
  granted:
    <<: *probe
    cap_add: [NET_ADMIN]
    devices: ["/dev/zero:/dev/stick"]
    pid: host
    ipc: host
    network_mode: host
    environment: { SEE: /dev/stick }
