# The names of containers and of networks.
x-probe: &probe
  image: localhost/probe:1

services:
  api:
    <<: *probe
    networks: { back: { aliases: [rest] } }
    expose: [7000]
    environment: { TCP: "7000", CALL: "names-api-1:7000 api.names_back:7000" }
  worker:
    <<: *probe
    scale: 2
    expose: [7001]
    environment: { TCP: "7001" }
  caller:
    <<: *probe
    networks: [default, back]
    environment:
      CALL: >-
        names-api-1:7000 names-api-2:7000 api.names_back:7000 rest.names_back:7000 names-api-1.names_back:7000 api.names_default:7000
        names-worker-1:7001 names-worker-2:7001 names-worker-3:7001 worker.names_default:7001
      RESOLVE: api:7000 names-api-1:7000 worker.names_default:7001

networks:
  back:
