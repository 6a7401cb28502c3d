# What can't run on booted machines: only the requests to Docker are compared.
x-probe: &probe
  image: localhost/probe:1

services:
  privileged:
    <<: *probe
    privileged: true
  nofile:
    <<: *probe
    ulimits: { nofile: 2000000 }
  rules:
    <<: *probe
    device_cgroup_rules: ["c 188:* rmw"]
  gpus:
    <<: *probe
    gpus: [{ device_ids: ["0"] }]
