#!/bin/sh -e
# Starts Redis or Valkey, under `sh -e`. The users are not part of a dump, so each start creates them.
# Stored in the records of servers: see `stored-scripts.test.ts` before you change more than a comment.
rules='app reset on ~* &* +@all -@admin'; while read -r _ password; do rules="$rules >$password"; done </run/secrets/logins
printf '%s\n' "requirepass $REDIS_PASSWORD" "user $rules" 'dir /data' 'appendonly yes' >/tmp/users
exec docker-entrypoint.sh redis-server --include /tmp/users
