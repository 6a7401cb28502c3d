// The default dumps and loads for the official images of databases, as scripts for `sh` in a container of the app's image. Pure.
// Guarantees: a script fails if its dump or load does, and puts no password into an argument. It gets the app's command as its arguments.
import { sameJson } from '#model/json.ts';
import type { Assignment, Run, VolumeOrder } from '#model/generated.ts';
import { normalizePath } from '#model/path.ts';
import { referenceOf } from '#plan/shared/image.ts';

export type OrderApp = NonNullable<VolumeOrder['app']>;

interface Database {
  /** The default, and the options of the server that change it. */
  directory: [string, RegExp];
  port: [number, RegExp];
  /** What the load creates again in that directory; default: everything. */
  files?: string[];
  /** Sets up the clients. */
  login: string;
  dump: string;
  /** Runs before a server starts on empty volumes. */
  prepare?: string;
  /** Default: the app's command. */
  server?: string;
  /** Succeeds once the final server answers: entrypoints first start one without TCP. */
  ready: string;
  load: string;
}

const postgres: Database = {
  directory: ['/var/lib/postgresql/data', /-D/],
  port: [5432, /-p|(?:--)?port/],
  login: `PGUSER=$(value POSTGRES_USER) PGPASSWORD=$(value POSTGRES_PASSWORD)
    export PGUSER="\${PGUSER:-postgres}" PGPASSWORD PGHOST=127.0.0.1 PGPORT="\${port:-\${PGPORT:-$usual_port}}"`,
  dump: 'pg_dumpall --no-password',
  // The dump creates all other databases, and sets the password again.
  prepare: `PGPASSWORD=\${PGPASSWORD:-$(cat /proc/sys/kernel/random/uuid)}
    export POSTGRES_DB=postgres POSTGRES_PASSWORD="$PGPASSWORD"; unset POSTGRES_DB_FILE POSTGRES_PASSWORD_FILE`,
  ready: 'pg_isready',
  // The superuser exists already. The shell would not notice a failure of sed.
  load: `{ LC_ALL=C sed -E '1,/^\\\\connect /{/^CREATE ROLE "?'"$PGUSER"'"?;$/d;}' || echo 'sed failed;'; } |
    psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 --set VERBOSITY=terse --dbname postgres`,
};

const mysql: Database = {
  directory: ['/var/lib/mysql', /--datadir/],
  port: [3306, /-P|--port/],
  // With a random password for root, only the app's user and database are known.
  login: `either() { found=$(value "MARIADB_$1"); printf %s "\${found:-$(value "MYSQL_$1")}"; }
    user=root MYSQL_PWD=$(either ROOT_PASSWORD) databases=--all-databases
    if [ "$(either RANDOM_ROOT_PASSWORD)" ]; then
      user=$(either USER) MYSQL_PWD=$(either PASSWORD) databases="--no-tablespaces --databases $(either DATABASE)"
    fi
    export MYSQL_PWD; client=mariadb dump=mariadb-dump
    command -v mariadb-dump >/dev/null || client=mysql dump='mysqldump --set-gtid-purged=OFF'
    to() { "$@" --host=127.0.0.1 --port="\${port:-$usual_port}" --user="$user" --max-allowed-packet=1G; }`,
  dump: 'to $dump --single-transaction --routines --events --hex-blob $databases',
  ready: "to $client --execute 'SELECT 1'",
  // MariaDB's image keeps the password of its health check in a file of the new directory.
  load: `check=$(sed -n 's/^password=//p' "$directory/.my-healthcheck.cnf" 2>/dev/null || true)
    { cat || echo 'cat failed;'
      [ -z "$check" ] || [ "$user" != root ] || for host in localhost 127.0.0.1 ::1; do
        printf "FLUSH PRIVILEGES; ALTER USER IF EXISTS healthcheck@'%s' IDENTIFIED BY '%s';\\n" "$host" "$check"
      done
    } | to $client --binary-mode`,
};

const mongo: Database = {
  directory: ['/data/db', /--dbpath/],
  port: [27_017, /--port/],
  login: 'address=--host=127.0.0.1:${port:-$usual_port}',
  dump: `user=$(value MONGO_INITDB_ROOT_USERNAME)
    [ "$user" ] || exec mongodump "$address" --archive
    (umask 077; printf "password: '%s'\\n" "$(value MONGO_INITDB_ROOT_PASSWORD | sed "s/'/''/g")" >/dev/shm/login)
    mongodump "$address" --archive --config=/dev/shm/login --username="$user" --authenticationDatabase=admin`,
  // The dump has the users. A server with the app's options may wait for its replica set, or for a login.
  prepare: 'unset MONGO_INITDB_ROOT_USERNAME MONGO_INITDB_ROOT_USERNAME_FILE MONGO_INITDB_ROOT_PASSWORD MONGO_INITDB_ROOT_PASSWORD_FILE',
  server: 'docker-entrypoint.sh mongod --dbpath "$directory" --port "${port:-$usual_port}"',
  ready: 'mongodump "$address" --db=none --archive',
  load: 'mongorestore "$address" --archive --stopOnError',
};

const redis: Database = {
  directory: ['/data', /--dir/],
  port: [6379, /--port/],
  files: ['*.rdb', '*.aof', 'appendonlydir'],
  login: `client=$(command -v valkey-cli || command -v redis-cli)
    ask() { "$client" -p "\${port:-$usual_port}" "$@"; }
    passwords() {
      value REDIS_PASSWORD; echo; value VALKEY_PASSWORD; echo; value REDISCLI_AUTH; echo
      for word; do
        [ "\${previous:-}" != --requirepass ] || printf '%s\\n' "$word"; previous=$word
        case $word in *.conf) cat "$word" 2>/dev/null || true ;; *) printf '%s\\n' "$word" ;; esac |
          sed -nE 's/^(.*--)?requirepass +"?([^" ]+).*/\\2/p'
      done
    }
    known=$(passwords "$@"); unset REDISCLI_AUTH
    answers() { [ "$(ask ping 2>&1 </dev/null)" = PONG ]; }
    log_in() {
      unset REDISCLI_AUTH; answers && return
      while IFS= read -r REDISCLI_AUTH; do export REDISCLI_AUTH; [ "$REDISCLI_AUTH" ] && answers && return; done <<END
$known
END
      unset REDISCLI_AUTH; ask ping >&2; return 1
    }`,
  // Written to a pipe, the file would end with a mark of the protocol.
  dump: 'log_in; ask --rdb /tmp/dump.rdb >&2; cat /tmp/dump.rdb',
  ready: 'log_in',
  // With appendonly, the server reads only the base of its log, which has the same format.
  load: `setting() { ask config get "$1" </dev/null | sed -n 2p; }
    place=$(setting dir) file=$(setting dbfilename); place=\${place:-$directory} file=\${file:-dump.rdb}
    stop; cat >"$place/$file"
    for base in "$place"/*/*.base.* "$place"/*.aof; do [ ! -f "$base" ] || cat "$place/$file" >"$base"; done
    start "$@"`,
};

/** By the path of the image in any registry. Images of other makers have other variables and directories. */
const databases = new Map(
  Object.entries({ postgres, 'pgvector/pgvector': postgres, mariadb: mysql, mysql, mongo, redis, 'valkey/valkey': redis }),
);

function databaseOf({ image = '' }: Pick<Run, 'image'>): Database | undefined {
  return databases.get(referenceOf(image).path.replace(/^(.*\/)?library\//, ''));
}

export function hasDefaultDump(run: Pick<Run, 'image'> | undefined): boolean {
  return run !== undefined && databaseOf(run) !== undefined;
}

function optionOf({ args = [], command = [] }: Run, names: RegExp, value: RegExp): string | undefined {
  return new RegExp(` (?:${names.source})[ =](${value.source})`).exec(` ${[...command, ...args].join(' ')}`)?.[1];
}

function directoryOf(run: Run, database: Database): string {
  const [usual, options] = database.directory;
  return normalizePath(optionOf(run, options, /\/\S+/) ?? (database === postgres ? run.env?.['PGDATA'] : undefined) ?? usual);
}

/** The files that a load creates again, so that a backup with a dump leaves them out. `run.env` must have the variables of the image. */
export function databaseFilesOf(run: Run): { directory: string; patterns: string[] } | undefined {
  const database = databaseOf(run);
  return database && { directory: directoryOf(run, database), patterns: database.files ?? ['*'] };
}

const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

function scriptOf(run: Run, database: Database, body: string): string {
  const [usual, options] = database.port;
  return `port=${optionOf(run, options, /\d+/) ?? ''} usual_port=${usual} directory=${quoted(directoryOf(run, database))}
    value() { eval "file=\\\${$1_FILE:-} text=\\\${$1:-}"; if [ "$file" ]; then cat "$file"; else printf %s "$text"; fi; }
    ${database.login}
    ${body}`;
}

/** A command as a person wrote it, or a script of this module. */
export type Work = { command: string[] } | { script: string };

/** Undefined if the app has neither its own dump nor a default. */
export function dumpOf({ backup, run }: OrderApp): Work | undefined {
  if (backup?.dump?.length) return { command: backup.dump };
  const database = databaseOf(run);
  // An app without a health check counts as ready while its entrypoint still creates the database.
  const wait = `listening=$(printf ':%04X 0*:0000 0A' "\${port:-\${PGPORT:-$usual_port}}") tries=0
    until cat /proc/net/tcp* | grep -q "$listening" || [ $((tries += 1)) -gt 60 ]; do sleep 1; done`;
  return database && { script: scriptOf(run, database, `${wait}\n${database.dump}`) };
}

const mostStartTries = 3000;

/** For a known image, the load runs beside a new server. Undefined for an own dump without a load: its format is unknown. */
export function loadOf({ backup = {}, run }: OrderApp): Work | undefined {
  const database = databaseOf(run);
  if (!database) return backup.load && { command: backup.load };
  if (backup.dump?.length && !backup.load) return undefined;
  const { load, prepare = '', ready, server = '"$@"' } = database;
  // Only as the first process of a container does `kill -1` reach nothing but the server.
  const body = `[ $$ = 1 ]
    start() {
      ${server} </dev/null >/tmp/server.log 2>&1 &
      tries=0
      until { ${ready}; } </dev/null >/tmp/ready.log 2>&1; do
        kill -0 $! 2>/dev/null || { tail -n 3 /tmp/server.log >&2; exit 1; }
        [ $((tries += 1)) -lt ${mostStartTries} ] || { cat /tmp/ready.log >&2; exit 1; }
        sleep 0.2
      done
    }
    stop() { kill -TERM -1; while kill -0 -1 2>/dev/null; do sleep 0.1; done; }
    ${prepare}
    start "$@"
    ${backup.load?.map(quoted).join(' ') ?? load}
    stop`;
  return { script: scriptOf(run, database, body) };
}

type AppFields = Pick<Assignment, 'image_digest' | 'resources' | 'revision' | 'run' | 'service' | 'slot' | 'stack'>;

/** What an order needs of an assignment, or of a record like it. `backup`: the commands as a person wrote them. */
export function appOf(from: AppFields & Pick<OrderApp, 'backup'>): OrderApp {
  const { backup, image_digest, resources, revision, run = {}, service, slot = 0, stack } = from;
  const { after, before, dump, load } = backup ?? {};
  const commands = backup && { after, before, dump, load };
  return JSON.parse(JSON.stringify({ service, slot, stack, revision, run, image_digest, resources, backup: commands })) as OrderApp;
}

/** Whether an instance runs what an order names. Another revision of its slot may have a grant, whose access the order must not join. */
export function isSameApp(app: OrderApp, instance: AppFields): boolean {
  const { image_digest: digest, run = {}, service, slot = 0 } = instance;
  return service === app.service && slot === app.slot && digest === app.image_digest && sameJson(run, app.run);
}
