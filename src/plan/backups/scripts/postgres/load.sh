#!/bin/sh -e
# Loads the files of `dump.sh` into a new PostgreSQL, which no app reaches.
. ./server.sh

has_clients=''
. ./load-databases.sh
end_load
