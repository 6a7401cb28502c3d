#!/bin/sh -e
# Loads the archive of `dump.sh` into a new MongoDB.
. ./server.sh

mongorestore "$address" --archive="$dump/dump" --stopOnError
end_load
