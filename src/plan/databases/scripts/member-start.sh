#!/bin/sh -e
# The first process of a member. Runs under `sh -e`.
# Stored in the records of servers: see `stored-scripts.test.ts` before you change more than a comment.
#
# A container without a slot loads a dump.
[ "$PHOTONCLOUD_SLOT" ] || exec docker-entrypoint.sh postgres
# The shell stays, to collect the processes that Patroni detaches.
python3 /usr/local/lib/photoncloud-member.py &
trap 'kill $!; wait $!; exit' INT TERM
wait $!
