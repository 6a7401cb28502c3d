# PostgreSQL that survives the loss of a machine: Patroni elects the primary in an etcd of its own. PhotonCloud only runs them.
#
#   photoncloud-ctl node label NODE pg=1      # and pg=2, pg=3, on three machines
#   ADMIN_PASSWORD=… REPLICATION_PASSWORD=… photoncloud-ctl stack deploy ha --build --wait
#   photoncloud-ctl exec ha-pg1 patronictl -c /etc/patroni.yaml list
#
# An app of this stack finds the primary by its URL:
#   postgresql://USER:PASSWORD@pg1,pg2,pg3/DATABASE?target_session_attrs=read-write&connect_timeout=2
# `databases` and `photoncloud-ctl db` do not work with it.
x-etcd: &etcd
  build: .
  image: localhost/patroni:1
  restart: always
  command: [etcd]
x-etcd-environment: &etcd-environment
  ETCD_DATA_DIR: /data/etcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
x-pg: &pg
  build: .
  image: localhost/patroni:1
  restart: always
  init: true
  command: [patroni, /etc/patroni.yaml]
  configs: [{ source: patroni, target: /etc/patroni.yaml }]
  stop_grace_period: 60s
x-pg-environment: &pg-environment
  PATRONI_SUPERUSER_PASSWORD: ${ADMIN_PASSWORD:?}
  PATRONI_REPLICATION_PASSWORD: ${REPLICATION_PASSWORD:?}

services:
  etcd1:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
    expose: [2379, 2380]
    volumes: ["etcd1:/data"]
    x-photoncloud: { placement: { constraints: [pg==1] } }
  pg1:
    <<: *pg
    environment:
      <<: *pg-environment
      PATRONI_NAME: pg1
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: pg1:5432
      PATRONI_RESTAPI_CONNECT_ADDRESS: pg1:8008
    expose: [8008, 5432]
    volumes: ["pg1:/data"]
    x-photoncloud: { placement: { constraints: [pg==1] } }
  etcd2:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
    expose: [2379, 2380]
    volumes: ["etcd2:/data"]
    x-photoncloud: { placement: { constraints: [pg==2] } }
  pg2:
    <<: *pg
    environment:
      <<: *pg-environment
      PATRONI_NAME: pg2
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: pg2:5432
      PATRONI_RESTAPI_CONNECT_ADDRESS: pg2:8008
    expose: [8008, 5432]
    volumes: ["pg2:/data"]
    x-photoncloud: { placement: { constraints: [pg==2] } }
  etcd3:
    <<: *etcd
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
    expose: [2379, 2380]
    volumes: ["etcd3:/data"]
    x-photoncloud: { placement: { constraints: [pg==3] } }
  pg3:
    <<: *pg
    environment:
      <<: *pg-environment
      PATRONI_NAME: pg3
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: pg3:5432
      PATRONI_RESTAPI_CONNECT_ADDRESS: pg3:8008
    expose: [8008, 5432]
    volumes: ["pg3:/data"]
    x-photoncloud: { placement: { constraints: [pg==3] } }

volumes: { etcd1: {}, etcd2: {}, etcd3: {}, pg1: {}, pg2: {}, pg3: {} }

configs:
  patroni:
    content: |
      scope: main
      etcd3: { hosts: "etcd1:2379,etcd2:2379,etcd3:2379" }
      restapi: { listen: "0.0.0.0:8008" }
      bootstrap:
        # Only a replica that has every acknowledged write becomes the primary.
        dcs: { synchronous_mode: true, postgresql: { use_pg_rewind: true } }
        initdb: [data-checksums, encoding: UTF8]
      postgresql:
        listen: 0.0.0.0:5432
        data_dir: /data/postgres
        bin_dir: /usr/lib/postgresql/15/bin
        pgpass: /tmp/pgpass
        authentication: { superuser: { username: postgres }, replication: { username: replicator } }
        pg_hba: [local all all peer, host all all all scram-sha-256, host replication replicator all scram-sha-256]
