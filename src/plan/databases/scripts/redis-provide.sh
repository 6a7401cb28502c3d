#!/bin/sh -e
# Lets exactly the logins in /run/secrets/logins use the Redis or Valkey on $SERVER. Runs under `sh -e`.
# Stored in the records of jobs: see `stored-scripts.test.ts` before you change more than a comment.
export REDISCLI_AUTH="$REDIS_PASSWORD"; rules='app reset on ~* &* +@all -@admin'; while read -r _ password; do rules="$rules >$password"; done </run/secrets/logins
[ "$(echo "ACL SETUSER $rules" | redis-cli -h "$SERVER")" = OK ]
