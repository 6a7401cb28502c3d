#!/bin/sh -e
# Starts MongoDB on empty volumes.
. ../common.sh
. ../new-server.sh

# Input: the directory of its data.
: "${directory:?}"

address=--host=127.0.0.1:$port

# The dump has the users.
prepare_server() {
  unset MONGO_INITDB_ROOT_USERNAME MONGO_INITDB_ROOT_USERNAME_FILE
  unset MONGO_INITDB_ROOT_PASSWORD MONGO_INITDB_ROOT_PASSWORD_FILE
}

# A server with the app's options may wait for its replica set, or for a login.
run_server() { exec docker-entrypoint.sh mongod --dbpath "$directory" --port "$port"; }

is_ready() { mongodump "$address" --db=none --archive; }

begin_load "$@"
