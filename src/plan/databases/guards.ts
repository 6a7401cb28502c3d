// Finds the changes after which an app would get an empty database, or none. Pure.
// Guarantees: no refusal prevents a repair, or names a stack that the user cannot read.
import { type Advice, advise, commandFor, commandName } from '#model/core/advice.ts';
import { dataVolumes, replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import type { Backup, Service, Volume } from '#model/core/generated.ts';
import { commandOf, runsDatabase } from '#plan/volumes/database-detection.ts';
import { consumersOfDatabase, databasesOn, sqlNameOf } from './records.ts';
import { type Database, requestedDatabasesOf, shortNameOf } from '#model/databases/requests.ts';
import { marker } from '#model/databases/marker.ts';
import { memberCounts } from './replicas.ts';

/** Why a change of a service is unsafe, and what to do instead. */
export interface Objection {
  service: string;
  message: string;
  next: string | Advice;
}

/** Checks whether a service is a database server. A job is none, although the job of a `run` inherits the marker. */
export const isServer = ({ kind, metadata }: Service): boolean => kind !== 'job' && metadata?.[marker] === 'server';

/** Returns how many instances a service can have. Ignores `stopped`, because a start is not checked again. */
const maxInstances = (service: Service | undefined): number =>
  service?.mode === 'global' ? Infinity : (service?.replicas ?? 1);

/** Checks whether the change adds instances beyond the first. */
export function scalesOut(before: Service | undefined, after: Service): boolean {
  return after.kind !== 'job' && maxInstances(after) > Math.max(1, maxInstances(before));
}

/** Checks whether the change adds instances to a server of `db create`. */
export function scalesServer(before: Service | undefined, after: Service): boolean {
  return (
    isServer(after) && !replicatedVolumeOf(after.run) && (scalesOut(before, after) || isUndoneInPart(before, after))
  );
}

const isUndoneInPart = (before: Service | undefined, after: Service): boolean =>
  !!replicatedVolumeOf(before?.run) && maxInstances(after) > 1;

/**
 * Returns the refusal of a change that would break the etcd of a server's members. `hasBegun`: one of them may have
 * started.
 */
export function membersRefusal(before: Service | undefined, after: Service, hasBegun: boolean): Objection | undefined {
  if (!before || !isServer(before) || !replicatedVolumeOf(before.run) || (!hasBegun && maxInstances(after) === 1))
    return undefined;
  const had = maxInstances(before);
  const has = maxInstances(after);
  if (replicatedVolumeOf(after.run) && (has === had || (has > had && memberCounts.includes(has)))) return undefined;
  return {
    service: after.name,
    message: `could not change the database server: it has ${memberCounts.join(' or ')} members, and none can be removed`,
    next: 'To stop it, set stopped: true. To get a single server, create another one, and load a dump into it',
  };
}

/**
 * Returns the refusal of a new server that lacks members of a deleted one: they may have the newest data. `keptVolumes`: its
 * volume records.
 */
export function returnRefusal(server: Service, keptVolumes: readonly Volume[]): Objection | undefined {
  const own = dataVolumes(server.run).map(({ source }) => source);
  const slots = keptVolumes.flatMap(({ slot, sources }) =>
    own.some((source) => sources.includes(volumeOfSlot(source, Number(slot)))) ? Number(slot) : [],
  );
  const last = Math.max(0, ...slots);
  if (last === 0 || last < maxInstances(server)) return undefined;
  return {
    service: server.name,
    message: 'could not create the database server: a deleted server of this name had more members',
    next: advise`Choose another name, or continue with its data: ${commandName('createDatabaseServer')}, with --replicas ${memberCounts.find((count) => count > last)}`,
  };
}

function consumersOf(server: Service, services: readonly Service[]): string[] {
  const asking = services.filter((service) => service.databases?.some((request) => request.server === server.name));
  const withUrl = databasesOn(server, services).flatMap((database) => consumersOfDatabase(database, services));
  return [...new Set([...asking, ...withUrl].map(({ name }) => name))].toSorted();
}

/** Returns the refusal of a change for which `scalesServer` holds. */
export function scaleRefusal(server: Service, services: readonly Service[]): Objection {
  const consumers = consumersOf(server, services);
  const reached = consumers.length > 0 ? ` (consumers: ${consumers.join(', ')})` : '';
  return {
    service: server.name,
    message: `could not scale the database server: each further instance would be an empty database under the same name${reached}`,
    next: advise`Keep one instance and raise its resources; or, for the failover of PostgreSQL: ${commandFor('createDatabaseServer', { image: server.run?.image ?? 'IMAGE', name: shortNameOf(server), stack: server.stack, replicas: 3 })}`,
  };
}

/**
 * Returns a refusal if a deleted server has consumers that stay. `readable`: set if `services` has only those of these
 * stacks.
 */
export function deletionRefusal(
  deleted: readonly string[],
  services: readonly Service[],
  readable?: readonly string[],
): Objection | undefined {
  for (const server of services.filter((service) => isServer(service) && deleted.includes(service.name))) {
    const staying = consumersOf(server, services).filter((name) => !deleted.includes(name));
    const hasHidden =
      readable !== undefined && databasesOn(server, services).some(({ stack = '' }) => !readable.includes(stack));
    if (staying.length === 0 && !hasHidden) continue;
    const [why, next] =
      staying.length > 0
        ? [`it is in use by ${staying.join(', ')}`, 'Delete these consumers first, or remove the database from them']
        : ['it has databases of apps outside your stacks', 'Ask a deployer of the cluster, who can see its consumers'];
    return {
      service: server.name,
      message: `could not delete the database server: ${why}`,
      next: advise`${next}. To delete it anyway: ${commandFor('deleteRecords', { kind: 'service', ids: [server.name], force: true })}`,
    };
  }
  return undefined;
}

const replicationOption = /--(replSet|replicaof|slaveof|sentinel|cluster-enabled|wsrep)/;

/** Returns a warning if a service for which `scalesOut` holds has a database. `backups`: those of its slots. */
export function scaleWarning({ name, run, subsets }: Service, backups: readonly Backup[]): string | undefined {
  if (!run || subsets || replicationOption.test(commandOf(run))) return undefined;
  const isDumped = ({ snapshots, sources }: Backup): boolean =>
    ['dump', 'sqlite'].includes(snapshots[0]?.content ?? '') &&
    dataVolumes(run).some(({ source }) => sources.includes(source));
  if (!runsDatabase(run) && !backups.some(isDumped)) return undefined;
  return `it holds a database, which the cluster does not replicate: calls to ${name} can reach a new instance without the data. Unless the database replicates itself, keep one instance`;
}

const asksFor = (app: Service, { name, server, stack }: Database): boolean =>
  requestedDatabasesOf(app).some(
    (database) => database.server === server && database.stack === stack && database.name === name,
  );

/** Returns the databases whose name follows that of the service. */
const unnamedOf = (app: Service): Database[] =>
  requestedDatabasesOf({ ...app, databases: (app.databases ?? []).filter(({ name }) => !name) });

/**
 * Finds the services of a stack that get a new database without naming it, although they may be renamed. That is a
 * refusal if the same deployment leaves a database on that server, and a warning if one was unused before. `desired`:
 * all services of the compose files.
 */
export function checkRenames(
  stored: readonly Service[],
  desired: readonly Service[],
): { refusals: Objection[]; warnings: Objection[] } {
  const found = { refusals: [] as Objection[], warnings: [] as Objection[] };
  for (const app of desired)
    for (const request of unnamedOf(app)) {
      const server = stored.find(({ name }) => name === request.server);
      const existing = (server ? databasesOn(server, stored) : []).filter(({ stack }) => stack === app.stack);
      if (existing.some(({ name }) => name === request.name)) continue;
      const orphans = existing.filter((database) => isLeft(database, stored, desired));
      const unused = existing.filter(
        (database) =>
          consumersOfDatabase(database, stored).length === 0 && !desired.some((other) => asksFor(other, database)),
      );
      const previous = orphans.length > 0 ? orphans : unused;
      if (previous.length === 0) continue;
      const service = app.name;
      const instead = `a new, empty database on ${request.server}, while the data in ${previous.map(sqlNameOf).join(', ')} stays behind`;
      const keep = `To use that data, add ${previous.map(({ name }) => `"name: ${name}"`).join(' or ')} to its entry in x-photoncloud.databases`;
      const next = `${keep}. To start empty, add "name: ${request.name}"`;
      if (orphans.length > 0)
        found.refusals.push({ service, message: `could not deploy it: it would get ${instead}`, next });
      else found.warnings.push({ service, message: `gets ${instead}`, next: keep });
    }
  return found;
}

/** Checks whether a database loses its last consumer, or the service that it is named after, and gains none. */
function isLeft(database: Database, stored: readonly Service[], desired: readonly Service[]): boolean {
  const consumers = (services: readonly Service[]): string[] =>
    services.filter((service) => asksFor(service, database)).map(({ name }) => name);
  const before = consumers(stored);
  const after = consumers(desired);
  if (after.length === 0) return before.length > 0;
  const namesake = `${database.stack}-${database.name}`;
  return before.includes(namesake) && !after.includes(namesake) && after.every((name) => before.includes(name));
}
