// Holds: slots that stay stopped while an agent or a job works on their data. Pure.
// Guarantees: a hold follows from records alone, so a new controller has the same ones. It also covers instances that
// begin to use the data later. Tasks of jobs are never stopped; new ones wait. After a hold, a slot starts where its
// data is.
import { runOfSlot, shareableVolumes } from '#model/volumes/mounts.ts';
import type { Backup, Move, Service } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { marker } from '#model/databases/marker.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { explainMixedData } from './mixed-data.ts';
import { holdsMixedData, replacesVolumes } from './move-record.ts';
import type { SlotId, Subject } from './shared.ts';
import { isReplicated } from './replicated.ts';

type Restore = NonNullable<Move['restore']>;

/** These slots, and all that mounts one of the volumes on the node. */
export interface DataUsers {
  slots: readonly SlotId[];
  node: string | undefined;
  volumes: readonly string[];
}

export interface Hold extends DataUsers {
  /** Shown in the status of each held slot. */
  reason: Explained;
  /** It also holds all slots of this service. */
  service?: string;
  /** Services keep running. */
  isForTasks?: true;
  /** It also holds all that mounts exactly this path on the node, even as a network file system. */
  path?: string;
}

/** An assignment, or an instance that is about to start. */
interface User {
  service: string;
  slot?: number;
  run?: Subject['run'];
  node_id?: string;
  job?: unknown;
}

/** Returns all holds of a cluster: those of moves, restores, backups, takeovers, clones, jobs and a new machine. */
export function holdsOf(tables: ClusterTables): Hold[] {
  const moves = [...tables.moves.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  const backups = [...tables.backups.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => record.running?.held_at),
  );
  const backupHolds = backups.sort((a, b) => (a.key < b.key ? -1 : 1)).map(({ record }) => holdOfBackup(record));
  return [
    ...moves.flatMap(
      ({ record }) => (record.restore ? holdOfRestore(tables, record, record.restore) : holdOfMove(record)) ?? [],
    ),
    ...moves.flatMap(({ record }) => holdsOfStackRestore(tables, record)),
    ...backupHolds,
    ...holdsOfPauses(tables),
    ...holdsOfTakeovers(tables),
    ...holdsOfClones(tables),
    ...holdsOfNewMachine(tables),
    ...[...tables.jobRuns.keys()].sort().flatMap((job) => holdOfJob(tables, job) ?? []),
  ];
}

/** Returns the service of `job.stops`. A job can stop no other job, and nothing of another stack. */
export function serviceStoppedBy({ services }: ClusterTables, { job, kind, stack }: Service): string | undefined {
  const target = kind === 'job' && job?.stops !== undefined ? services.get(job.stops)?.record : undefined;
  return target?.run && target.kind !== 'job' && target.stack === stack ? target.name : undefined;
}

/**
 * Returns the hold of a job with `job.stops`. A run gets its revision when nothing else delays it, so a waiting one
 * stops nothing.
 */
function holdOfJob(tables: ClusterTables, name: string): Hold | undefined {
  const job = tables.services.get(name)?.record;
  const service = job && serviceStoppedBy(tables, job);
  if (service === undefined) return undefined;
  const runs = [...(tables.jobRuns.get(name)?.values() ?? [])].map(({ record }) => record);
  const isActive = runs.some(
    ({ revision, state = 'pending' }) => revision !== undefined && ['pending', 'running'].includes(state),
  );
  return isActive
    ? { service, slots: [], node: undefined, volumes: [], reason: explain('held_for_job', { job: name }) }
    : undefined;
}

/** Returns the holds that keep a stack from running while the containers that it replaces may run. */
function holdsOfTakeovers({ services, takeovers }: ClusterTables): Hold[] {
  return [...takeovers.values()].flatMap(({ record: { node_id: node, phase, stack } }) => {
    if (phase !== 'preparing' && phase !== 'stopping' && phase !== 'returning') return [];
    const reason = explain('held_for_takeover', { node, stack });
    const held = [...services.values()].filter(({ record }) => record.stack === stack);
    return held.map(({ record }) => ({ service: record.name, slots: [], node, volumes: [], reason }));
  });
}

/** Checks whether a service waits for the data of its clone. Database servers do not: they must run to get theirs. */
export function awaitsCloneData({ stacks }: ClusterTables, { metadata, stack = '' }: Service): boolean {
  return stacks.get(stack)?.record.clone?.awaits_data === true && metadata?.[marker] === undefined;
}

/** Returns the holds that keep a clone from running without its data. */
function holdsOfClones(tables: ClusterTables): Hold[] {
  return [...tables.stacks.values()].flatMap(({ record: { clone, stack } }) => {
    if (!clone?.awaits_data) return [];
    const { backup = '', problem } = clone;
    const reason =
      problem === undefined ? explain('held_for_clone', { backup }) : explain('clone_failed', { problem, stack });
    const held = [...tables.services.values()].filter(
      ({ record }) => record.stack === stack && awaitsCloneData(tables, record),
    );
    return held.map(({ record }) => ({ service: record.name, slots: [], node: undefined, volumes: [], reason }));
  });
}

/** Returns the holds that keep apps from starting empty on the machine that has restored the cluster. */
function holdsOfNewMachine({ meta, volumes }: ClusterTables): Hold[] {
  const lost = [...volumes.values()].flatMap((row) => [...row.values()].filter(({ record }) => record.is_lost));
  const { node_id: node = '', paths = [] } = meta?.record.restore?.missing ?? {};
  return [
    ...lost
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ record: { node_id: id, service, slot, sources } }) => ({
        slots: [{ service, slot: Number(slot) }],
        node: id,
        volumes: sources,
        reason: explain('data_not_restored', { volume: `${service}/${slot}` }),
      })),
    ...paths.map((path) => ({
      slots: [],
      node,
      volumes: [],
      path,
      reason: explain('path_not_restored', { node, path }),
    })),
  ];
}

/** Returns the holds that keep new tasks of a stack from writing while it is paused for a backup. */
function holdsOfPauses({ services, stackBackups }: ClusterTables): Hold[] {
  const runs = [...stackBackups.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  const stacks = new Set(runs.flatMap(({ phase, stack }) => (phase === 'pausing' || phase === 'saving' ? stack : [])));
  if (stacks.size === 0) return [];

  return [...services.values()].flatMap(({ record: { kind, name, stack = '' } }) => {
    if (kind !== 'job' || !stacks.has(stack)) return [];
    const reason = explain('held_for_backup', { service: stack });
    return { service: name, slots: [], node: undefined, volumes: [], reason };
  });
}

/** Returns the hold that stops a slot for the last pass of a backup with `stop`. */
export function holdOfBackup({
  node_id: node,
  service,
  slot,
  sources,
}: Pick<Backup, 'node_id' | 'service' | 'slot' | 'sources'>): Hold {
  return {
    slots: [{ service, slot: Number(slot) }],
    node,
    volumes: sources,
    reason: explain('held_for_backup', { service }),
  };
}

function holdOfMove({ from, phase, slots = [], to, volumes = [] }: Move): Hold | undefined {
  if (phase !== 'stopping' && phase !== 'finishing') return undefined;
  return { slots, node: from, volumes, reason: explain('held_for_move', { to }) };
}

/**
 * Returns the hold that keeps slots stopped during a restore; undefined if they may run. A slot whose data is on no
 * node would start with empty volumes, so it is held from the beginning. For a replicated service, all slots are held.
 */
function holdOfRestore(tables: ClusterTables, move: Move, restore: Restore): Hold | undefined {
  const { from, phase = 'pending', service, slots = [], to, volumes = [] } = move;
  const hasNoData =
    replacesVolumes(restore) && !tables.nodes.has(from ?? '') && (phase === 'pending' || phase === 'copying');
  if (!hasNoData && (!restore.holds || phase === 'failed' || phase === 'cancelled')) return undefined;
  const isSwitched = phase === 'starting';
  const wholeService = isReplicated(tables, service) && { service };
  return {
    ...wholeService,
    slots,
    node: isSwitched ? to : from,
    volumes,
    reason: reasonOfRestore(tables, move),
  };
}

/**
 * Returns the services and jobs that stop for a move of a stack's restore; none for any other move. A server of
 * `db create` stops only if its own data is replaced.
 */
export function servicesHeldWith({ services }: ClusterTables, { restore }: Move): string[] {
  const stack = restore?.stack;
  if (stack === undefined) return [];
  const own = [...services.values()].filter(({ record }) => record.stack === stack && !record.metadata?.[marker]);
  return own.map(({ record }) => record.name).sort();
}

function holdsOfStackRestore(tables: ClusterTables, move: Move): Hold[] {
  const isMixed = holdsMixedData(tables, move);
  if (!isMixed && (!move.restore?.holds || move.phase === 'failed' || move.phase === 'cancelled')) return [];
  const reason = isMixed ? explainMixedData(tables, move) : reasonOfRestore(tables, move);
  return servicesHeldWith(tables, move).map((service) => ({
    service,
    slots: [],
    node: undefined,
    volumes: [],
    reason,
  }));
}

function reasonOfRestore({ services }: ClusterTables, { phase, restore, service, to }: Move): Explained {
  const { held_deployment: heldDeployment, held_revision: heldRevision, revision } = restore ?? {};
  const stack = services.get(service)?.record.stack;
  if (phase === 'starting' && heldDeployment !== undefined && stack !== undefined)
    return explain('held_for_deployment', { stack });
  const awaited = phase === 'starting' && heldRevision !== undefined && { service, revision };
  return explain('held_for_restore', { to, ...awaited });
}

/** Checks whether two volumes have files in common. */
export function overlaps(source: string, other: string): boolean {
  if (!source.startsWith('/') || !other.startsWith('/')) return source === other;
  const a = `${normalizePath(source)}/`;
  const b = `${normalizePath(other)}/`;
  return a.startsWith(b) || b.startsWith(a);
}

/** Checks whether a directory is below another one. */
export function isInside(inner: string, outer: string): boolean {
  return overlaps(inner, outer) && normalizePath(inner).length > normalizePath(outer).length;
}

/** Checks whether an instance is in one of these slots, or mounts one of these volumes on their node. */
function isAmong({ node, slots, volumes }: DataUsers, { job, node_id: nodeId, run, service, slot }: User): boolean {
  if (!job && slots.some((candidate) => candidate.service === service && candidate.slot === slot)) return true;
  return (
    nodeId === node &&
    shareableVolumes(runOfSlot(run, slot)).some((source) => volumes.some((other) => overlaps(source, other)))
  );
}

/** Returns the hold that keeps an instance from running, if any. */
export function holdOn({ holds }: { holds: readonly Hold[] }, user: User): Hold | undefined {
  const mounts = ({ node, path }: Hold): boolean =>
    user.node_id === node && !!user.run?.volumes?.some(({ source }) => source === path);
  return holds.find(
    (hold) => (!hold.isForTasks || user.job) && (hold.service === user.service || isAmong(hold, user) || mounts(hold)),
  );
}

export function hasHeldInstance(
  context: { holds: readonly Hold[]; snapshot: ClusterSnapshot },
  service: string,
): boolean {
  if (context.holds.length === 0) return false;
  return [...(context.snapshot.tables.assignments.get(service)?.values() ?? [])].some(({ record }) =>
    holdOn(context, record),
  );
}

/** Returns the ids of the instances that may still use the data, sorted. One with an invalid record counts. */
export function runningUsers({ assignments, instances, invalid }: ClusterTables, users: DataUsers): string[] {
  const assigned = [...assignments.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => isAmong(users, record)),
  );
  const slotInstances = users.slots.flatMap(({ service }) => [...(instances.get(service)?.values() ?? [])]);
  const running = [...assigned, ...slotInstances.filter(({ record }) => isAmong(users, record))].flatMap(
    ({ record: { instance_id: id, service } }) => (instances.get(service)?.get(id)?.record.state === 'gone' ? [] : id),
  );
  const unknown = [...invalid.values()].filter(
    ({ ids, kind }) => kind === 'assignment' && ids['node_id'] === users.node,
  );
  return [...new Set([...running, ...unknown.map(({ ids }) => ids['instance_id'] ?? '')])].sort();
}
