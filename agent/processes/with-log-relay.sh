#!/bin/bash
# with-log-relay.sh COMMAND…: becomes the command, whose output goes through the relay.
# In a session of its own and without the daemon's token, the relay is not killed with the daemon. `setsid --fork`
# returns before its child has left the group, so the first `setsid` leaves it beforehand.
exec > >(exec env -i PATH="$PATH" setsid setsid --fork bash -c "$(cat ./log-relay.sh)") 2>&1
wait $!
exec "$@"
