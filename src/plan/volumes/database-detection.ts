// Recognizes database servers by their images, commands and volumes. Pure.
import type { Run, Service } from '#model/core/generated.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { referenceOf } from '#plan/images/reference.ts';

/** A kind of database server. `mysql` includes MariaDB, and `redis` Valkey. */
export type DatabaseKind = 'mongo' | 'mysql' | 'postgres' | 'redis';

/** The images on which `db create` builds servers, by the last part of their names. */
const serverImages = {
  postgres: 'postgres',
  pgvector: 'postgres',
  postgis: 'postgres',
  mariadb: 'mysql',
  valkey: 'redis',
  redis: 'redis',
} as const satisfies Record<string, DatabaseKind>;

/** Returns the name and the version of one of `serverImages`, or undefined. pgvector has tags such as `0.8.0-pg17`. */
export function parseServerImage(image: string): { name: keyof typeof serverImages; version: number[] } | undefined {
  const lastPart = image.slice(image.lastIndexOf('/') + 1);
  const [, name = '', tag = ''] = /^([a-z]+):(?:(?:[\d.]+-)?pg)?(\d+(?:\.\d+)*)/.exec(lastPart) ?? [];
  return Object.hasOwn(serverImages, name)
    ? { name: name as keyof typeof serverImages, version: tag.split('.').map(Number) }
    : undefined;
}

/** By the path of the image in any registry. A new server has no files yet, and Redis may never have any. */
const officialImages = new Map<string, DatabaseKind>(
  Object.entries({
    postgres: 'postgres',
    'pgvector/pgvector': 'postgres',
    'postgis/postgis': 'postgres',
    mariadb: 'mysql',
    mysql: 'mysql',
    mongo: 'mongo',
    redis: 'redis',
    'valkey/valkey': 'redis',
  } as const),
);

/** Returns the kind of database of an official image. */
export function kindOfImage({ image = '' }: Pick<Run, 'image'> = {}): DatabaseKind | undefined {
  return officialImages.get(referenceOf(image).path.replace(/^(.*\/)?library\//, ''));
}

const serverCommand =
  /^$|^-|(^|sh -\w*c |entrypoint\.sh |exec |[;&\n][^\S\n]*)([^\s;&]*bin\/)?(postgres|mysqld|mariadbd|mongod|(redis|valkey)-server)(\s|$)/;

export const commandOf = ({ args = [], command = [] }: Run): string => [...command, ...args].join(' ');

function kindOfServer(run: Run): DatabaseKind | undefined {
  const server = parseServerImage(run.image ?? '');
  return kindOfImage(run) ?? (server && serverImages[server.name]);
}

/**
 * Checks whether a run spec starts a database server. Its image also runs its clients, and Redis without a volume is a
 * cache.
 */
export function runsDatabase(run: Run): boolean {
  const kind = kindOfServer(run);
  return kind !== undefined && serverCommand.test(commandOf(run)) && (kind !== 'redis' || dataVolumes(run).length > 0);
}

export const runsPostgres = (run: Run): boolean => runsDatabase(run) && kindOfServer(run) === 'postgres';

/** Checks whether a run spec starts a server whose database has an identity (ADR 51). */
export const runsDatabaseWithIdentity = (run: Run): boolean => runsDatabase(run) && kindOfServer(run) !== 'redis';

/** Where the images of database servers keep their data, whatever their names are. */
const dataDirectory = /^\/(var\/lib\/(postgresql|mysql)|data\/db|bitnami\/(postgresql|mysql|mariadb|mongodb))(\/|$)/;

/** Servers for which backups have no dump of their own, by the last part of the image's name. */
const otherServers =
  /(^|\/)(arangodb|cassandra|clickhouse(-server)?|cockroach|couchdb|dragonfly|influxdb|keydb|neo4j|surrealdb)$/;

/**
 * Checks whether users would call a service a database server. Unlike `holdsDatabase`, that includes a cache, and
 * excludes an app with a dump command, and a service that only reads the files of a server.
 */
export function isDatabaseServer({ kind, run }: Pick<Service, 'kind' | 'run'>): boolean {
  if (!run || kind === 'job') return false;
  if (kindOfServer(run) !== undefined) return serverCommand.test(commandOf(run));
  return (
    dataVolumes(run).some(({ target }) => dataDirectory.test(target)) ||
    otherServers.test(referenceOf(run.image ?? '').path)
  );
}

/**
 * Returns the volumes in which a database server keeps its data: those at a usual path, or else all that it writes.
 * Any other service has none.
 */
export function databaseVolumesOf(service: Pick<Service, 'kind' | 'run'>): NonNullable<Run['volumes']> {
  const volumes = dataVolumes(service.run);
  if (volumes.length === 0 || !isDatabaseServer(service)) return [];
  const usual = volumes.filter(({ target }) => dataDirectory.test(target));
  return usual.length > 0 ? usual : volumes;
}

/** Other software whose members replace one that is silent, by the last part of the image's name. */
const clusterImages =
  /(^|\/)(consul|elasticsearch|etcd|kafka|nats|opensearch|patroni|rabbitmq|redpanda|spilo(-\d+)?|timescaledb-ha|zookeeper)$/;

/** Checks whether several instances of an image may be the members of one cluster. */
export function mayFormCluster({ image = '' }: Pick<Run, 'image'> = {}): boolean {
  const { path } = referenceOf(image);
  return otherServers.test(path) || clusterImages.test(path);
}

/** Checks whether the record of a service shows that it is a database server. */
export function holdsDatabase({ backup, kind, run }: Pick<Service, 'backup' | 'kind' | 'run'>): boolean {
  if (!run || kind === 'job') return false;
  return (
    runsDatabase(run) || !!backup?.dump?.length || dataVolumes(run).some(({ target }) => dataDirectory.test(target))
  );
}
