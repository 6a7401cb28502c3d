# Which names and ports answer.
x-probe: &probe
  image: localhost/probe:1

services:
  mq:
    <<: *probe
    container_name: broker
    hostname: rabbit
    ports: ["15672:15672"]
    networks: { default: { aliases: [queue] } }
    environment: { TCP: 5672 15672, UDP: "5353", CALL: "mq:5672 rabbit:5672" }
  silent:
    <<: *probe
    environment: { TCP: "7000" }
  caller:
    <<: *probe
    depends_on: [silent]
    links: ["mq:linked"]
    environment:
      CALL: mq:5672 mq:15672 mq:9 mq:5353/udp broker:5672 rabbit:5672 queue:5672 linked:5672 silent:7000 apart:7000 $MACHINE:15672 $MACHINE:22
  apart:
    <<: *probe
    networks: [inner]
    expose: [7000]
    environment: { TCP: "7000", CALL: "mq:15672 $OUTSIDE:22" }

networks:
  inner: { internal: true }
