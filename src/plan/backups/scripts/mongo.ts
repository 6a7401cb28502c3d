// Dumps and loads MongoDB, as one archive of mongodump. `directory` is that of its data.
import type { Scripts } from './scripts.ts';

export const mongo: Scripts = {
  port: [27_017, /--port/],
  programs: ['mongodump'],
  login: 'address=--host=127.0.0.1:$port',
  dump: `user=$(value MONGO_INITDB_ROOT_USERNAME)
    [ "$user" ] || exec mongodump "$address" --archive="$dump/dump"
    (umask 077; printf "password: '%s'\\n" "$(value MONGO_INITDB_ROOT_PASSWORD | sed "s/'/''/g")" >/dev/shm/login)
    mongodump "$address" --archive="$dump/dump" --config=/dev/shm/login --username="$user" --authenticationDatabase=admin`,
  // The dump has the users. A server with the app's options may wait for its replica set, or for a login.
  prepare:
    'unset MONGO_INITDB_ROOT_USERNAME MONGO_INITDB_ROOT_USERNAME_FILE MONGO_INITDB_ROOT_PASSWORD MONGO_INITDB_ROOT_PASSWORD_FILE',
  server: 'docker-entrypoint.sh mongod --dbpath "$directory" --port "$port"',
  ready: 'mongodump "$address" --db=none --archive',
  load: 'mongorestore "$address" --archive="$dump/dump" --stopOnError',
};
