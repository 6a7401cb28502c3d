# Redis that survives the loss of a machine. Sentinel chooses the primary; apps of the stack call `redis`, and need not know Sentinel.
#
#   PASSWORD=… photoncloud-ctl stack deploy cache
#
# Redis replicates asynchronously: a failover can lose the last writes.
# To change the password, stop the stack first: a replica with the new one cannot follow the previous primary.
x-member: &member
  image: ${IMAGE:-redis:7}
  environment: { PASSWORD: "${PASSWORD:?}" }
  deploy: { replicas: 3, placement: { max_replicas_per_node: 1 } }

services:
  redis:
    <<: *member
    expose: [6379]
    command:
      - sh
      - -ec
      - |
        self=redis.$$PHOTONCLOUD_SLOT.mesh
        until primary=$$(redis-cli -h sentinel -p 26379 sentinel get-master-addr-by-name cache | grep mesh); do sleep 1; done
        cat >/tmp/redis.conf <<END
        appendonly yes
        requirepass "$$PASSWORD"
        masterauth "$$PASSWORD"
        user check on nopass +info
        replica-announce-ip $$self
        min-replicas-to-write 1
        END
        [ $$primary = $$self ] || echo "replicaof $$primary 6379" >>/tmp/redis.conf
        exec redis-server /tmp/redis.conf
    healthcheck:
      test: redis-cli --no-auth-warning --user check --pass any info replication | grep -E 'role:master|master_link_status:up'
      interval: 5s
      start_period: 60s
    x-photoncloud:
      drain_s: 0
      subsets:
        # A previous primary that returns has no replica online.
        - { name: primary, send: "AUTH check -\r\nINFO replication\r\n", expect: state=online }
        - { name: standby, send: "AUTH check -\r\nINFO replication\r\n", expect: "master_link_status:up" }

  sentinel:
    <<: *member
    expose: [26379]
    depends_on: [redis]
    command:
      - sh
      - -ec
      - |
        [ -s sentinel.conf ] || cat >sentinel.conf <<END
        sentinel resolve-hostnames yes
        sentinel announce-hostnames yes
        sentinel announce-ip sentinel.$$PHOTONCLOUD_SLOT.mesh
        sentinel monitor cache redis.0.mesh 6379 2
        sentinel auth-pass cache "$$PASSWORD"
        sentinel down-after-milliseconds cache 5000
        sentinel failover-timeout cache 15000
        END
        # The file outlives a password. Sentinel gets the current one as soon as the primary accepts it.
        until REDISCLI_AUTH=$$PASSWORD redis-cli -h redis ping 2>/dev/null | grep -q PONG &&
          printf %s "$$PASSWORD" | redis-cli -x -p 26379 sentinel set cache auth-pass | grep -q OK; do sleep 1; done &
        exec redis-server sentinel.conf --sentinel
    x-photoncloud:
      drain_s: 0
      subsets: [{ name: up, send: "PING\r\n", expect: PONG }]
