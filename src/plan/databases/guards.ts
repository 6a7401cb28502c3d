// Finds the changes after which an app would get an empty database, or none. Pure.
// Guarantees: no refusal prevents a repair, or names a stack that the user cannot read.
import { type Advice, advise, commandFor, commandName } from '#model/core/advice.ts';
import { dataVolumes, replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';
import type { Backup, Service, Volume } from '#model/core/generated.ts';
import { commandOf, runsDatabase } from '#plan/volumes/database-detection.ts';
import { consumersOfDatabase, databasesOn, isOfDatabase } from './records.ts';
import { type Database, requestedDatabasesOf, shortNameOf, sqlNameOf } from '#model/databases/requests.ts';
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

/**
 * Checks whether the change gives a server of `db create` several instances that do not replicate: it adds instances,
 * or removes the replication from a server that keeps several.
 */
export function scalesServer(before: Service | undefined, after: Service): boolean {
  return (
    isServer(after) &&
    !replicatedVolumeOf(after.run) &&
    (scalesOut(before, after) || hadReplicasAndKeepsInstances(before, after))
  );
}

const hadReplicasAndKeepsInstances = (before: Service | undefined, after: Service): boolean =>
  !!replicatedVolumeOf(before?.run) && maxInstances(after) > 1;

/**
 * Returns the refusal of a change that would break the etcd cluster of a replicated server's members, or undefined. The
 * server must stay replicated, and keep its number of members or grow to a supported one. It may return to a single
 * instance only while no member can have started (`hasBegun` is false).
 */
export function membersRefusal(before: Service | undefined, after: Service, hasBegun: boolean): Objection | undefined {
  if (!before || !isServer(before) || !replicatedVolumeOf(before.run)) return undefined;
  const countBefore = maxInstances(before);
  const countAfter = maxInstances(after);
  if (!hasBegun && countAfter === 1) return undefined;

  const isValidCount = countAfter === countBefore || (countAfter > countBefore && memberCounts.includes(countAfter));
  if (replicatedVolumeOf(after.run) && isValidCount) return undefined;
  return {
    service: after.name,
    message: `could not change the database server: it has ${memberCounts.join(' or ')} members, and none can be removed`,
    next: 'To stop it, set stopped: true. To get a single server, create another one, and load a dump into it',
  };
}

/**
 * Returns a refusal if a new server would reuse the volumes of a deleted one with fewer members: the members that are
 * left out may have the newest data. `keptVolumes`: the volume records that the deleted server has left.
 */
export function returnRefusal(server: Service, keptVolumes: readonly Volume[]): Objection | undefined {
  const serverSources = dataVolumes(server.run).map(({ source }) => source);
  const slots = keptVolumes.flatMap(({ slot, sources }) =>
    serverSources.some((source) => sources.includes(volumeOfSlot(source, Number(slot)))) ? Number(slot) : [],
  );
  const highestSlot = Math.max(0, ...slots);
  if (highestSlot === 0 || highestSlot < maxInstances(server)) return undefined;
  return {
    service: server.name,
    message: 'could not create the database server: a deleted server of this name had more members',
    next: advise`Choose another name, or continue with its data: ${commandName('createDatabaseServer')}, with --replicas ${memberCounts.find((count) => count > highestSlot)}`,
  };
}

/** Returns the sorted names of the services that request a database on a server, or use the URL of one. */
function consumersOf(server: Service, services: readonly Service[]): string[] {
  const asking = services.filter((service) => service.databases?.some((request) => request.server === server.name));
  const withUrl = databasesOn(server, services).flatMap((database) => consumersOfDatabase(database, services));
  return [...new Set([...asking, ...withUrl].map(({ name }) => name))].toSorted();
}

/** Returns the refusal of a change that would give a database server further instances without replication. */
export function scaleRefusal(server: Service, services: readonly Service[]): Objection {
  const consumers = consumersOf(server, services);
  const consumerNote = consumers.length > 0 ? ` (consumers: ${consumers.join(', ')})` : '';
  return {
    service: server.name,
    message: `could not scale the database server: each further instance would be an empty database under the same name${consumerNote}`,
    next: advise`Keep one instance and raise its resources; or, for the failover of PostgreSQL: ${commandFor('createDatabaseServer', { image: server.run?.image ?? 'IMAGE', name: shortNameOf(server), stack: server.stack, replicas: 3 })}`,
  };
}

/** Checks whether a server has a database of a stack that the user cannot read. */
function hasHiddenConsumers(server: Service, services: readonly Service[], readable?: readonly string[]): boolean {
  return readable !== undefined && databasesOn(server, services).some(({ stack = '' }) => !readable.includes(stack));
}

/**
 * Returns the database servers among the `stopped` services on which other running services depend, and names those.
 * `readable`: as for `deletionRefusal`.
 */
export function serversInUse(
  stopped: readonly Service[],
  services: readonly Service[],
  readable?: readonly string[],
): { server: string; consumers: string }[] {
  const stoppedNames = new Set(stopped.map(({ name }) => name));
  // A job without a schedule, such as a migration, can't be stopped, and its record stays after its run.
  const permanent = services.filter(({ kind, schedule }) => kind !== 'job' || schedule);
  const staying = permanent.filter((service) => !service.stopped && !isOfDatabase(service));
  const stayingNames = new Set(staying.map(({ name }) => name)).difference(stoppedNames);
  return stopped
    .filter((service) => isServer(service) && !service.stopped)
    .flatMap((server) => {
      const consumers = consumersOf(server, services).filter((name) => stayingNames.has(name));
      if (hasHiddenConsumers(server, services, readable)) consumers.push('apps outside your stacks');
      return consumers.length > 0 ? { server: server.name, consumers: consumers.join(', ') } : [];
    });
}

/**
 * Returns a refusal if one of the `deleted` services is a database server that other services still use. `readable`:
 * the user's stacks, if `services` has only those. A database of any other stack then counts as in use.
 */
export function deletionRefusal(
  deleted: readonly string[],
  services: readonly Service[],
  readable?: readonly string[],
): Objection | undefined {
  for (const server of services.filter((service) => isServer(service) && deleted.includes(service.name))) {
    const staying = consumersOf(server, services).filter((name) => !deleted.includes(name));
    if (staying.length === 0 && !hasHiddenConsumers(server, services, readable)) continue;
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

/**
 * Returns a warning for a service that gets further instances, if it has a database, to go by its image and command or
 * by the content of its `backups`. Returns undefined if it seems to replicate itself: it has subsets, or a replication
 * option.
 */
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
 * Finds the services that would get a new, empty database, perhaps only because they were renamed: a database without
 * an explicit name is named after its service. That is a refusal if the same deployment abandons a database of the
 * stack on that server, and a warning if one was already unused. `desired`: all services of the compose files.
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

      const orphans = existing.filter((database) => isAbandoned(database, stored, desired));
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

/**
 * Checks whether a deployment abandons a database: it loses its last consumer, or it loses the service that it is named
 * after and gains no new consumer.
 */
function isAbandoned(database: Database, stored: readonly Service[], desired: readonly Service[]): boolean {
  const consumers = (services: readonly Service[]): string[] =>
    services.filter((service) => asksFor(service, database)).map(({ name }) => name);
  const before = consumers(stored);
  const after = consumers(desired);
  if (after.length === 0) return before.length > 0;
  const namesake = `${database.stack}-${database.name}`;
  return before.includes(namesake) && !after.includes(namesake) && after.every((name) => before.includes(name));
}
