#!/bin/sh -e
# Dumps MongoDB, as one archive of mongodump.
. ../common.sh
. ../begin-dump.sh

begin_dump mongodump
address=--host=127.0.0.1:$port
user=$(value MONGO_INITDB_ROOT_USERNAME)
[ "$user" ] || exec mongodump "$address" --archive="$dump/dump"
(
  umask 077
  printf "password: '%s'\n" "$(value MONGO_INITDB_ROOT_PASSWORD | sed "s/'/''/g")" >/dev/shm/login
)
mongodump "$address" --archive="$dump/dump" --config=/dev/shm/login --username="$user" --authenticationDatabase=admin
