FROM debian:12-slim
RUN apt-get update \
  && apt-get install --yes --no-install-recommends etcd-server patroni postgresql-15 python3-etcd \
  && install -d -o postgres -g postgres /data
USER postgres
