// Finds the data of a slot, and decides whether an agent can back it up or verify it now. Pure.
// Guarantees: an order names only volumes that the slot's app uses, and only commands that its grant covers.
import { backupCommandsOf } from '#model/backups/backups.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { dataVolumes, isMachineFile, replicatedVolumeOf, runOfSlot } from '#model/volumes/mounts.ts';
import { resolveRun } from '#model/apps/run.ts';
import type { Assignment, Service, Volume } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { workloadOfAssignment } from '#plan/grants/grants.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { grantWait, startWait } from '#plan/apps/services/grants.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isHeldForDatabase } from '#plan/volumes/database-ids.ts';
import { holdOn } from '#plan/volumes/holds.ts';
import { orderAppOf, type OrderApp } from './dumps.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import { coverageOf, type EffectiveBackup, type SettingsTables } from './settings.ts';
import { imageToRun } from '#plan/images/reference.ts';

export interface Subject {
  service: Service;
  volume: Volume;
  settings: EffectiveBackup;
  /** Its backup no longer waits for an instance that is ready. */
  isBroken?: boolean;
}

export interface Obstacle {
  problem: string;
  /** It may end by itself, so a request waits for a while. */
  isPassing?: true;
}

/** How an attempt treats the data. */
export interface Approach {
  app: OrderApp;
  /** `dump`: if the app has one, or the agent finds a database. */
  content: 'dump' | 'files';
  stops: boolean;
  /** Absent if the slot has no instance. */
  revision?: string | undefined;
}

/** Returns the volumes of a record that a service still uses. Those of previous revisions may lack a grant. */
export function usedSourcesOf({ slot, sources }: Volume, { run }: Pick<Service, 'run'>): string[] {
  const used = dataVolumes(runOfSlot(run, Number(slot))).map(({ source }) => source);
  return sources.filter((source) => used.includes(source) || isImageVolume(source, { run, slot: Number(slot) }));
}

/**
 * Returns the names and paths of the data that a service writes. The volumes of its image count once the app has
 * written to them.
 */
export function dataOf(service: Service, { volumes }: Pick<ClusterTables, 'volumes'>): string[] {
  const recorded = [...(volumes.get(service.name)?.values() ?? [])].flatMap(({ record }) =>
    usedSourcesOf(record, service),
  );
  return [...new Set([...dataVolumes(service.run).map(({ source }) => source), ...recorded])].filter(
    (source) => !isMachineFile(source),
  );
}

/** Returns the volumes that a backup of the slot contains. `app`: the revision that runs. */
export function sourcesOf(
  tables: SettingsTables,
  { service, volume }: Omit<Subject, 'settings'>,
  app: Pick<Service, 'run'> = service,
): string[] {
  // The other slots have the same data.
  if (volume.slot !== '0' && replicatedVolumeOf(service.run)) return [];
  const running = { ...service, ...(app.run && { run: app.run }) };
  return usedSourcesOf(volume, app).filter(
    (source) => !isMachineFile(source) && coverageOf(source, running, tables) === 'included',
  );
}

/** Checks whether a service replicates its data, and a member without backups is ready, so that the data still changes. */
export function isServedByOthers({ instances, services }: ClusterTables, service: string): boolean {
  if (!replicatedVolumeOf(services.get(service)?.record.run)) return false;
  return [...(instances.get(service)?.values() ?? [])].some(
    ({ record }) => record.slot !== 0 && record.state === 'ready',
  );
}

/**
 * Returns the assignment of a slot's instance on the node that has its data, or undefined. Of several, it returns the
 * one with the lowest instance id. Job tasks and unmanaged assignments do not count.
 */
export function assignmentOf(
  { snapshot }: PlanContext,
  { node_id: node, service, slot }: Omit<Volume, 'created_at'>,
): Assignment | undefined {
  const all = [...(snapshot.tables.assignments.get(service)?.values() ?? [])].map(({ record }) => record);
  const matching = all.filter(
    (assignment) =>
      assignment.managed && !assignment.job && assignment.node_id === node && assignment.slot === Number(slot),
  );
  return matching.sort((a, b) => (a.instance_id < b.instance_id ? -1 : 1))[0];
}

/**
 * Checks whether a move of the slot is under way. A pending move does not count: it may wait forever, and must not
 * block backups.
 */
export function isMoving({ snapshot }: PlanContext, { service, slot }: Pick<Volume, 'service' | 'slot'>): boolean {
  return [...snapshot.tables.moves.values()].some(
    ({ record: { phase = 'pending', ...move } }) =>
      !['pending', 'done', 'failed', 'cancelled'].includes(phase) &&
      [move, ...(move.slots ?? [])].some((member) => member.service === service && member.slot === Number(slot)),
  );
}

/**
 * Returns why a backup may not be loaded with this revision of the app, or undefined if it may. If the service has a
 * grant for host access, a revision without host access loads only its own backups: a deployer must not use it to read
 * what a revision with the grant wrote.
 */
export function whyNotLoaded(
  { snapshot: { tables } }: PlanContext,
  { revision, run, service }: Pick<OrderApp, 'run' | 'service'> & Pick<Approach, 'revision'>,
  backup: { id: string; revision?: string },
): string | undefined {
  if (!tables.grants.has(service) || hostAccessOf(run).length > 0 || backup.revision === revision) return undefined;
  return `an earlier revision made the backup ${backup.id}, perhaps with a grant that this one does not use`;
}

/**
 * Returns how to back up or verify the data of a slot now: with which app, as a dump or as files, and whether the app
 * stops. Otherwise returns the obstacle; `isPassing` marks a temporary one. With `ignoresMoves`, the work may run while
 * a move copies the data, as the app does.
 */
export function approachOf(
  context: PlanContext,
  subject: Subject,
  task: 'backup' | 'verify',
  ignoresMoves = false,
): Approach | Obstacle {
  const { service, settings, volume } = subject;
  const { node_id: node } = volume;
  const slot = Number(volume.slot);
  if (context.nodes.get(node).health !== 'alive')
    return { problem: `the node ${node}, which has the data, is not alive` };
  if (!ignoresMoves && isMoving(context, volume))
    return { problem: 'its data is being moved or restored', isPassing: true };
  const hold = holdOn(context, { service: service.name, slot, run: service.run, node_id: node });
  if (hold) return { problem: hold.reason.message, isPassing: true };

  const assignment = assignmentOf(context, volume);
  if (!assignment) return withoutInstance(context, subject, task);
  const wait = grantWait(context, service.name, workloadOfAssignment(assignment, context.reserved));
  if (wait) return { problem: wait.message };

  // An empty `dump` command turns dumps off.
  const { after, before, dump } = assignment.backup ?? {};
  const isDump = dump ? dump.length > 0 : !settings.stops;
  const needsApp =
    [before, after, dump].some((command) => command?.length) || (isDump && kindOfImage(assignment.run) !== undefined);
  const instance = context.snapshot.tables.instances.get(service.name)?.get(assignment.instance_id)?.record;
  // Its backup would be the newest one, and displace those of the previous database.
  if (task === 'backup' && isHeldForDatabase(instance)) return { problem: 'it may have started on a new database' };
  const { state = 'starting' } = instance ?? {};
  const isUsable = needsApp ? state === 'ready' : state !== 'starting';
  if (!isUsable && subject.isBroken && needsApp) {
    // Neither a dump nor a hook can rely on the app, so it stops for a consistent copy.
    const { backup: _commands, ...withoutCommands } = assignment;
    return { app: orderAppOf(withoutCommands), content: 'files', stops: true, revision: assignment.revision };
  }
  if (task === 'backup' && (!(isUsable || subject.isBroken) || assignment.desired !== 'running'))
    return { problem: 'its instance is not ready', isPassing: true };

  return {
    app: orderAppOf(assignment),
    content: isDump ? 'dump' : 'files',
    stops: settings.stops && !isDump,
    revision: assignment.revision,
  };
}

/**
 * Returns how to back up or verify a slot that has no instance, with the service's current revision, or the obstacle.
 * Its files are consistent, and need neither a dump nor hooks. If the slot should be running, a backup waits for its
 * instance.
 */
export function withoutInstance(
  context: PlanContext,
  { isBroken, service, settings, volume }: Subject,
  task: 'backup' | 'verify',
): Approach | Obstacle {
  const { revisions, statuses } = context.snapshot.tables;
  const { name, stack } = service;
  const slot = Number(volume.slot);
  const current = revisions.get(name)?.get(statuses.get(name)?.record.revision ?? '')?.record;
  const shouldRun = !isBroken && !service.stopped && !isGlobal(service) && slot < replicasOf(service);
  if (!current || (shouldRun && task === 'backup')) return { problem: 'it has no instance yet', isPassing: true };

  const { revision, spec } = current;
  const imageDigest = imageToRun(current);
  const wait = startWait(context, { service, revision, spec, imageDigest });
  if (wait) return { problem: wait.message, ...(wait.reason === 'image_building' && { isPassing: true }) };

  const app = orderAppOf({
    service: name,
    slot,
    revision,
    run: resolveRun(runOfRevision(service, spec)),
    ...(stack !== undefined && { stack }),
    ...(imageDigest !== undefined && { image_digest: imageDigest }),
    ...(spec.resources && { resources: spec.resources }),
    ...(task === 'verify' && backupCommandsOf(service)),
  });
  return { app, content: 'files', stops: settings.stops };
}

/**
 * Checks whether the record of a service's stack is invalid. Its backup settings are then unknown, and a fallback to
 * those of the cluster might delete backups that the stack keeps.
 */
export function hasInvalidStack({ clusterId, invalid }: ClusterTables, { stack }: Service): boolean {
  return stack !== undefined && invalid.has(keyOf(clusterId, 'stack', stack));
}
