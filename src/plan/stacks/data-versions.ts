// Decides whether the image of a database server can open the data that its service has. Pure.
// Guarantees: refuses only if the version of the data and that of the image are both known.
import { type Advice, advise, commandFor, commandLine } from '#model/core/advice.ts';
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { KnownDatabase, Run, Service, ServiceInstance, ServiceRevision, Volume } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { dataVolumes, runOfSlot } from '#model/volumes/mounts.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { upgradableServerOf, upgradedMajorOf, whyNotUpgradable } from '#plan/databases/compose-server.ts';
import { referenceOf, repositoryOf } from '#plan/images/reference.ts';
import { kindOfImage, parseServerImage, runsDatabase } from '#plan/volumes/database-detection.ts';
import { anyDatabase } from '#plan/volumes/database-ids.ts';

/** The records of one service. */
export interface DataFacts {
  stored: Service | undefined;
  volumes: readonly Volume[];
  revisions: readonly ServiceRevision[];
  instances: readonly ServiceInstance[];
}

type Product = 'PostgreSQL' | 'MariaDB' | 'MySQL' | 'MongoDB';

interface Release {
  product: Product;
  /** The parts that decide the format of the data. A tag such as `mariadb:11` has only the first. */
  version: number[];
}

/** A lower number in a tag is the version of the user's own image. */
const oldestPostgres = 9;

function productOf(image: string): Product | undefined {
  const name = parseServerImage(image)?.name;
  const kind = kindOfImage({ image });
  if (name === 'postgres' || name === 'pgvector' || name === 'postgis') return 'PostgreSQL';
  if (kind === 'mysql') return name === 'mariadb' ? 'MariaDB' : 'MySQL';
  return kind === 'mongo' ? 'MongoDB' : undefined;
}

/** Returns the release that the tag of an image names; undefined for `latest`, and for other programs. */
function releaseOf(image = ''): Release | undefined {
  const product = productOf(image);
  const numbers = /^\d+(\.\d+)*/.exec(referenceOf(image).tag)?.[0].split('.').map(Number);
  const version = parseServerImage(image)?.version ?? numbers;
  if (!product || !version) return undefined;
  if (product !== 'PostgreSQL') return { product, version: version.slice(0, 2) };
  return (version[0] ?? 0) < oldestPostgres ? undefined : { product, version: version.slice(0, 1) };
}

/** Checks whether a database server of this product and version can open the data of another. */
function canOpen(server: Release, data: Release): boolean {
  const [major = 0, minor] = server.version;
  const [dataMajor = 0, dataMinor] = data.version;
  if (server.product !== data.product) return server.product === 'MariaDB' && data.product === 'MySQL' && dataMajor < 8;
  if (server.product === 'PostgreSQL') return major === dataMajor;
  // Its files may still have the format of the previous major version.
  if (server.product === 'MongoDB') return Math.abs(major - dataMajor) <= 1;
  if (major !== dataMajor) return major > dataMajor;
  return minor === undefined || dataMinor === undefined || minor >= dataMinor;
}

/** Returns the release that has written a database. `lastImage`: the last one that has served it. */
function releaseOfData({ version }: KnownDatabase, lastImage: string | undefined, image: string): Release | undefined {
  const tagged = releaseOf(lastImage);
  if (version === undefined) return tagged;
  // Then the tags of this repository are not the versions of its server.
  const isMisleading = tagged && tagged.version[0] !== version && repositoryOf(lastImage ?? '') === repositoryOf(image);
  return isMisleading ? undefined : { product: 'PostgreSQL', version: [version] };
}

/** Checks whether a run spec starts on the files of a database. `last`: the run spec that last served it. */
function opens(run: Run, slot: number, { path = '', volume = '' }: KnownDatabase, last: Run | undefined): boolean {
  const targetIn = (spec: Run | undefined): string | undefined =>
    dataVolumes(runOfSlot(spec, slot)).find(({ source }) => source === volume)?.target;
  const target = targetIn(run);
  if (target === undefined) {
    const added = dataVolumes(run).filter(({ source }) => !dataVolumes(last).some((mount) => mount.source === source));
    const isReplaced = added.some((mount) => isWithin(path, normalizePath(mount.target)));
    return isImageVolume(volume, { run, slot }) && !isReplaced;
  }

  const directory = run.env?.['PGDATA'];
  const usesOtherDirectory = directory !== undefined && normalizePath(directory) !== path && target === targetIn(last);
  return !usesOtherDirectory;
}

/** Checks whether a service waits for another one with this volume, which may convert the data, as pg_upgrade does. */
function isConvertedFirst(service: Service, { volume }: KnownDatabase, stack: readonly Service[]): boolean {
  const earlier = stack.filter(({ name }) => dependenciesOf(service).includes(name));
  return earlier.some(({ run }) => dataVolumes(run).some(({ source }) => source === volume));
}

/** Returns the latest database in each directory of a slot. Returns none while its files may have been replaced. */
function databasesOf({ databases = [], is_lost: isLost, slot }: Volume, { instances }: DataFacts): KnownDatabase[] {
  const isServing = instances.some((instance) => String(instance.slot) === slot && instance.state === 'ready');
  const identified = databases.filter(({ id }) => id !== anyDatabase);
  if (isLost || (identified.length < databases.length && !isServing)) return [];
  return [...new Map(identified.map((database) => [`${database.volume}:${database.path}`, database])).values()];
}

const clients: Record<Product, { dump: string; load: string }> = {
  PostgreSQL: { dump: 'pg_dump -U USER DATABASE', load: 'psql -U USER -v ON_ERROR_STOP=1 DATABASE' },
  MariaDB: { dump: 'mariadb-dump -u USER -pPASSWORD DATABASE', load: 'mariadb -u USER -pPASSWORD DATABASE' },
  MySQL: { dump: 'mysqldump -u USER -pPASSWORD DATABASE', load: 'mysql -u USER -pPASSWORD DATABASE' },
  MongoDB: { dump: 'mongodump --archive', load: 'mongorestore --archive' },
};

const describe = ({ product, version }: Release): string => `${product} ${version.join('.')}`;

function adviseOnDump(service: string, image: string, data: Release, server: Release): string {
  const dump = commandLine('exec', { noTerminal: true, service, command: clients[data.product].dump.split(' ') });
  const load = commandLine('exec', {
    noTerminal: true,
    service: 'NEW_SERVICE',
    command: clients[server.product].load.split(' '),
  });
  return [
    `Keep ${describe(data)} for this service, and add a second one with ${image} and a new volume.`,
    `Dump the data: ${dump} >dump.`,
    `Import it: ${load} <dump.`,
    'Then point your app at the new service. See docs/guides/databases.md',
  ].join(' ');
}

/** Returns how to get a service's data to a newer PostgreSQL with `db upgrade`; undefined if that cannot do it. */
function adviseOnUpgrade(
  service: Service,
  stack: readonly Service[],
  { stored, volumes }: DataFacts,
): Advice | undefined {
  const { name, run: { image = '' } = {} } = service;
  const isKnown = stored && upgradableServerOf(stored) && upgradableServerOf(service)?.version.length;
  if (!isKnown || whyNotUpgradable(stored, { volumes, services: stack }) !== undefined) return undefined;
  return advise`Upgrade the data, and then deploy again: ${commandFor('startDatabaseUpgrade', { server: name, image })}`;
}

/** Returns the advice for files that still name the version from before an upgrade. */
function adviseOnUpgraded(service: string, data: Release): Advice {
  return advise`Its data was upgraded, so give it an image of ${describe(data)} in the compose file. To return to the data from before the upgrade: ${commandFor('undoRollout', { service })}`;
}

/**
 * Returns why a service would not start on its data, and what to do. `service`: with its environment variables in
 * plaintext. `stack`: all services of its deployment.
 */
export function dataVersionRefusal(
  service: Service,
  stack: readonly Service[],
  facts: DataFacts,
): { message: string; next: string | Advice } | undefined {
  const { name, run = {} } = service;
  const { image = '' } = run;
  const server = runsDatabase(run) ? releaseOf(image) : undefined;
  if (!server) return undefined;

  for (const record of facts.volumes) {
    const found = databasesOf(record, facts).map((database) => {
      const lastRun = facts.revisions.find(({ revision }) => revision === database.revision)?.spec.run;
      return { database, lastRun, data: releaseOfData(database, lastRun?.image, image) };
    });
    // A volume may have the directories of several versions.
    const usableVolumes = found.flatMap(({ data, database }) =>
      !data || canOpen(server, data) ? [database.volume] : [],
    );

    for (const { data, database, lastRun } of found.toReversed()) {
      if (!data || usableVolumes.includes(database.volume)) continue;
      if (!opens(run, Number(record.slot), database, lastRun) || isConvertedFirst(service, database, stack)) continue;

      const message = `${image} cannot open the data of ${describe(data)} in the volume ${database.volume} on ${record.node_id}`;
      const isNewer = (server.version[0] ?? 0) > (data.version[0] ?? 0);
      if (!isNewer && upgradedMajorOf(database.volume ?? '') !== undefined)
        return { message, next: adviseOnUpgraded(name, data) };
      const upgrade = isNewer ? adviseOnUpgrade(service, stack, facts) : undefined;
      return { message, next: upgrade ?? adviseOnDump(name, image, data, server) };
    }
  }
  return undefined;
}
