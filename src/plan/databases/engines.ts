// What differs between the official images of database servers: their settings, and the shell scripts that jobs run in
// them. Pure.
// Guarantees: no script has a password in an argument list or prints one. Each fails if one of its commands does.
import { embed } from '#model/core/embed.ts';
import { type DatabaseKind, parseServerImage } from '#plan/volumes/database-detection.ts';
import type { Run } from '#model/core/generated.ts';

export interface Engine {
  port: number;
  scheme: string;
  /** The variable in which the image expects the administrator's password. */
  adminVariable: string;
  /** It cannot separate the data of two users, so it has one database. The server then reads `loginsFile` itself. */
  isSingle?: true;
  /** A user has only one password, so a rotation alternates between two users. */
  hasTwoUsers?: true;
  dataPath: (major: number) => string;
  settings?: Pick<Run, 'command' | 'shm_bytes'>;
  /** Starts the server, and initializes an empty volume first. */
  start: string;
  /** Succeeds if the server answers on its port. */
  check: string;
  /** Creates $DATABASE on $SERVER, and lets exactly the logins in `loginsFile` use it. */
  provide: string;
  /** The administrator's client. In an app's $DATABASE it has only that app's rights: its queries run the app's code. */
  shell: string;
  /** The scripts with which an upgrade dumps and loads. Absent: a new version reads the files of the previous one. */
  dumps?: DatabaseKind;
}

/** Has a line `USER PASSWORD` for each valid login; the first is the current one. */
export const loginsFile = '/run/secrets/logins';

const postgres: Engine = {
  port: 5432,
  scheme: 'postgresql',
  adminVariable: 'POSTGRES_PASSWORD',
  hasTwoUsers: true,
  dataPath: (major) => (major < 18 ? '/var/lib/postgresql/data' : '/var/lib/postgresql'),
  settings: { shm_bytes: 256 * 1024 * 1024 },
  start: 'exec docker-entrypoint.sh postgres',
  check: 'pg_isready -q -h 127.0.0.1 -U postgres',
  provide: embed(import.meta, './scripts/postgres-provide.sh'),
  shell: embed(import.meta, './scripts/postgres-shell.sh'),
  dumps: 'postgres',
};

/** PostgreSQL as a compose file runs it, with a user and a database of its own choice. */
export const composePostgres: Engine = {
  ...postgres,
  start: embed(import.meta, './scripts/postgres-start-compose.sh'),
};

const mariadb: Engine = {
  port: 3306,
  scheme: 'mysql',
  adminVariable: 'MARIADB_ROOT_PASSWORD',
  dataPath: () => '/var/lib/mysql',
  start: 'exec docker-entrypoint.sh mariadbd',
  check: `export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"; mariadb -h 127.0.0.1 -u root -e 'DO 1'`,
  provide: embed(import.meta, './scripts/mariadb-provide.sh'),
  shell: embed(import.meta, './scripts/mariadb-shell.sh'),
  dumps: 'mysql',
};

const redisStart = embed(import.meta, './scripts/redis-start.sh');
const redisProvide = embed(import.meta, './scripts/redis-provide.sh');

/** Returns the engine for Redis or Valkey, which differ only in the names of their programs. */
function keyValueStore(name: 'redis' | 'valkey'): Engine {
  const asAdmin = 'export REDISCLI_AUTH="$REDIS_PASSWORD"';
  const start = redisStart.replace('redis-server', `${name}-server`);
  return {
    port: 6379,
    scheme: 'redis',
    adminVariable: 'REDIS_PASSWORD',
    isSingle: true,
    dataPath: () => '/data',
    settings: { command: ['sh', '-ec', start] },
    start,
    check: `${asAdmin}; [ "$(${name}-cli ping)" = PONG ]`,
    provide: redisProvide.replace('redis-cli', `${name}-cli`),
    shell: `${asAdmin}; exec ${name}-cli "$@"`,
  };
}

const engines = {
  postgres,
  pgvector: postgres,
  postgis: postgres,
  mariadb,
  valkey: keyValueStore('valkey'),
  redis: keyValueStore('redis'),
};

/** Returns the engine of an image and the version of its server, or undefined if one of them is unknown. */
export function parseImage(image: string): { engine: Engine; version: number[] } | undefined {
  const server = parseServerImage(image);
  return server && { engine: engines[server.name], version: server.version };
}
