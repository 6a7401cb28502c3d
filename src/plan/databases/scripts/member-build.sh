#!/bin/sh -e
# Adds Patroni and etcd to an image of PostgreSQL. Runs under `sh -e`.
# Stored in the records of servers: see `stored-scripts.test.ts` before you change more than a comment.
apt-get update
DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends patroni python3-etcd etcd-server etcd-client
rm -rf /var/lib/apt/lists/*
dpkg --compare-versions "$(patroni --version | cut -d ' ' -f 2)" ge 3.0.3 ||
  { echo 'before Patroni 3.0.3, a returning primary takes the lock of its successor: use an image of Debian 13 or newer'; exit 1; }
ETCDCTL_API=3 etcdctl member add --help | grep -q learner || { echo 'failover needs etcd 3.4: use an image of Debian 13 or newer'; exit 1; }
