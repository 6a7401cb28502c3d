# Only the first primary has a name. The sentinels find the replica and each other by their addresses.
x-redis: &redis
  image: localhost/addresses:1
  expose: [6379]

services:
  primary:
    <<: *redis
    command: redis-server --protected-mode no --dir /tmp --repl-diskless-sync-delay 0 --replica-announce-ip primary
    deploy: { placement: { constraints: [node.id==$PRIMARY] } }
  replica:
    <<: *redis
    command: redis-server --protected-mode no --dir /tmp --repl-diskless-sync-delay 0 --replicaof primary 6379
    depends_on: [primary]
    deploy: { placement: { constraints: [node.id==node-1] } }
  sentinel:
    <<: *redis
    command:
      - sh
      - -c
      - |
        cat >/tmp/sentinel.conf <<END
        sentinel resolve-hostnames yes
        sentinel monitor cache primary 6379 2
        sentinel down-after-milliseconds cache 3000
        sentinel failover-timeout cache 10000
        END
        exec redis-server /tmp/sentinel.conf --sentinel
    expose: [26379]
    depends_on: [primary, replica]
    deploy: { replicas: 3, placement: { constraints: [node.id!=$UNUSED] } }
