// Decides the next step of an upgrade, whose jobs the requester has written. Pure.
// Guarantees: the server has stopped before the dump, so no acknowledged write is lost. If a job fails, the server
// returns to the previous image and volume. It returns only after the node has stopped the new version, and never if
// clients may have reached that.
import { commandLine } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, DatabaseChange, JobRun, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { withAuthor } from '#plan/grants/authors.ts';
import { sameJson } from '#model/core/json.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { lastRunOf } from '#plan/apps/services/dependencies.ts';
import { replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isSlow, mayAnswer } from '#plan/core/observed-instance.ts';
import { acceptingNextDatabase, acceptsNextDatabase } from '#plan/volumes/database-ids.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { ending, progressOfRun, progressOfService, recordsIn, startRun, type Step, waiting } from './change.ts';
import { upgradableServerOf } from './compose-server.ts';
import type { Server } from './records.ts';
import { afterUpgrade, planDatabaseUpgrade, type Upgrade, upgradeOf } from './upgrade.ts';
import { grantWritesFor, lastWrites } from './upgrade-grants.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { replicasOf } from '#model/apps/defaults.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** An open upgrade with its server. */
interface Upgrading {
  change: DatabaseChange;
  upgrade: NonNullable<DatabaseChange['upgrade']>;
  entry: Entry<Service>;
  server: Server;
}

const stopWithinMs = 180_000;
const cancelled = 'it was cancelled';

/**
 * Returns the next step of a server's upgrade: stop the server, follow the jobs that dump and load, and wait until it
 * is ready (`settling`). After a problem, the upgrade rolls back, unless clients may have written to the new version:
 * then it is completed.
 */
export function nextOfUpgrade(context: PlanContext, upgrading: Upgrading): Step {
  const { change, entry } = upgrading;
  if (change.phase === 'settling') return settle(context, upgrading);

  // The upgrade has begun once the server's record waits for the jobs.
  const begun = upgradeOf(entry.record, recordsIn(context.snapshot.tables.services));
  if (begun && mayHaveTakenWrites(context, change, begun))
    return finish(context, upgrading, begun, { hasFailed: false });
  if (begun)
    return change.problem === undefined ? followJobs(context, upgrading, begun) : stopAll(context, upgrading, begun);
  if (change.phase === undefined || change.phase === 'stopping') return stopServer(context, upgrading);

  const why = `the server no longer waits for its jobs. See: ${commandLine('explainSubject', { subject: change.service })}`;
  // The runs of a deleted job are stopped, and the server waits for their instances.
  const writes = lastWrites(context, entry.record, change);
  return { ...ending(change, problemOf(upgrading, why)), writes };
}

/** Checks whether a run spec mounts the volume that the upgrade fills. */
function hasNewVolume(run: Run | undefined, { load }: Upgrade): boolean {
  return run?.volumes?.some(({ source }) => source === load.run?.volumes?.[0]?.source) ?? false;
}

function newAssignments({ assignments }: ClusterTables, begun: Upgrade): Assignment[] {
  return recordsIn(assignments.get(begun.server.name)).filter(({ run }) => hasNewVolume(run, begun));
}

/**
 * Checks whether clients may be able to reach an instance. With a port of the machine or the host network, they always
 * can. In a stack they need no passed health check, so an instance that may respond or listens on a port counts too.
 */
function isReachable({ run }: Assignment, instance: ServiceInstance | undefined): boolean {
  if (run?.publish || run?.host_port !== undefined || run?.network === 'host') return true;
  return (
    !!instance &&
    (instance.state === 'ready' || isSlow(instance) || mayAnswer(instance) || instance.listening_ports !== undefined)
  );
}

/**
 * Checks whether clients may have written to the upgraded server, in which case a rollback would lose data. That holds
 * if one of its instances is reachable, or on a node that is not alive. It also holds if the new version may have
 * started unobserved: before this controller became the leader, or around a user's cancellation.
 */
function mayHaveTakenWrites({ nodes, snapshot }: PlanContext, change: DatabaseChange, begun: Upgrade): boolean {
  const { memory, monotonicMs, nowMs, tables } = snapshot;
  const assigned = newAssignments(tables, begun);
  const instances = tables.instances.get(begun.server.name);
  const mayBeReachable = assigned.some(
    (assignment) =>
      isReachable(assignment, instances?.get(assignment.instance_id)?.record) ||
      nodes.get(assignment.node_id).health !== 'alive',
  );
  if (mayBeReachable) return true;

  const loadRun = recordsIn(tables.jobRuns.get(begun.load.name)).find(({ state }) => state === 'succeeded');
  const mayHaveStarted = loadRun !== undefined || assigned.length > 0;
  const isLeaderSinceLoad =
    monotonicMs - memory.leaderSinceMs >= nowMs - (parseTimestamp(loadRun?.ended_at ?? '') ?? 0);
  // A node that is cut off has its lease for a while, and may run the new version meanwhile.
  return mayHaveStarted && (!isLeaderSinceLoad || change.cancelled === true);
}

function problemOf({ upgrade }: Upgrading, why: string): string {
  return `could not upgrade to ${upgrade.image}: ${why}`;
}

/**
 * Computes the records of an upgrade: its two jobs, and the server during it. Returns undefined if that is not
 * possible, or if the jobs that the requester has stored differ, as in image, volumes or placement: the requester's
 * role was checked only for those.
 */
function plannedOf(
  { snapshot: { tables } }: PlanContext,
  { change, server, upgrade: { image } }: Upgrading,
): Upgrade | undefined {
  const to = upgradableServerOf({ ...server.service, run: { ...server.service.run, image } });
  const slot = tables.volumes.get(change.service)?.get('0')?.record;
  const planned = to && slot && planDatabaseUpgrade(server, to, { id: change.request_id, slot });

  const comparedFieldsOf = ({ after, kind, metadata, placement, run, stack }: Partial<Service> = {}) => [
    { after, kind, metadata, placement, stack },
    run?.image,
    run?.volumes?.map(({ source }) => source),
  ];
  const isStored = (job: Service): boolean =>
    sameJson(comparedFieldsOf(job), comparedFieldsOf(tables.services.get(job.name)?.record));
  if (!planned || !isStored(planned.dump) || !isStored(planned.load)) return undefined;

  // The author of this job has chosen the image.
  const isByDeployer = tables.services.get(planned.load.name)?.record.run?.by_deployer === true;
  return { ...planned, server: withAuthor(planned.server, server.service, isByDeployer ? 'deployer' : 'stored') };
}

/**
 * Returns the next step at the start of an upgrade: it stops the server (phase `stopping`), waits up to three minutes
 * for its instances to end, and then starts the jobs that dump and load. If the upgrade cannot continue, it fails,
 * deletes the jobs, and starts a server that it has stopped.
 */
function stopServer(context: PlanContext, upgrading: Upgrading): Step {
  const { change, entry } = upgrading;
  const { nowMs, tables } = context.snapshot;
  const { stopped, ...running } = entry.record;
  const isStopping = change.phase === 'stopping';
  const abort = (why: string): Step => ({
    ...ending(change, problemOf(upgrading, `${why}; its data is unchanged`)),
    writes: [...(isStopping && stopped ? [replace(entry, running)] : []), ...lastWrites(context, running, change)],
  });

  const planned = plannedOf(context, upgrading);
  if (change.cancelled) return abort(cancelled);
  if (!isStopping && stopped) return abort('the server is stopped');
  const lacksMembers = (tables.statuses.get(change.service)?.record.ready ?? 0) < replicasOf(running);
  if (!isStopping && lacksMembers && replicatedVolumeOf(running.run)) return abort('not all of its members are ready');
  if (!planned || (isStopping && !stopped)) return abort('the server or a job was changed meanwhile');
  const grantWrites = grantWritesFor(context, planned.server);
  if (!grantWrites) return abort('the grant of the server does not cover the new version');

  if (!isStopping)
    return {
      ...waiting({ ...change, phase: 'stopping' }, 'stopping the server'),
      writes: [replace(entry, { ...running, stopped: true })],
    };
  if (tables.instances.has(change.service) || tables.assignments.has(change.service)) {
    const retryAt = (timeoutStartMs(context, change.since) ?? 0) + stopWithinMs;
    return nowMs < retryAt ? { change, retryAt } : abort('it did not stop');
  }

  const runs = [planned.dump, planned.load].map(({ name }) => startRun(context, name));
  // The load creates a new database, on which the slots must be allowed to start.
  const volumeWrites = [...(tables.volumes.get(change.service)?.values() ?? [])]
    .filter(({ record }) => !acceptsNextDatabase(record))
    .map((slot) => replace(slot, acceptingNextDatabase(slot.record)));
  return {
    ...waiting({ ...change, phase: 'loading' }, 'starting the dump'),
    writes: [replace(entry, planned.server), ...grantWrites, ...runs, ...volumeWrites],
  };
}

/** Waits for the dump, the load and the new server. If one of them fails, it rolls back. */
function followJobs(context: PlanContext, upgrading: Upgrading, begun: Upgrade): Step {
  const { change, entry, server, upgrade } = upgrading;
  const { tables } = context.snapshot;
  const rollBack = (why: string, output: string[] = []): Step =>
    waiting(
      { ...change, phase: 'returning', problem: problemOf(upgrading, why), ...(output.length > 0 && { output }) },
      'rolling back to the previous version',
    );
  if (server.image !== upgrade.image || !hasNewVolume(entry.record.run, begun))
    return rollBack('its image or its volume was changed meanwhile');

  for (const { name } of [begun.dump, begun.load]) {
    const run = lastRunOf(tables, name);
    const { state, text } = progressOfRun(tables, name, run);
    if (state === 'failed') return rollBack(`${name} has failed: ${text}`, run && lastOutputOf(tables, run));
    if (state === 'waiting')
      return change.cancelled ? rollBack(cancelled) : waiting({ ...change, phase: 'loading' }, `${name}: ${text}`);
  }

  const { state, text } = progressOfService(context, entry);
  if (state === 'waiting') return waiting({ ...change, phase: 'loading' }, `starting the new version: ${text}`);
  return state === 'done'
    ? finish(context, upgrading, begun, { hasFailed: false })
    : rollBack(`the new version has failed: ${text}`);
}

/** Returns the last lines of a run, whose output is deleted with its job. */
function lastOutputOf({ reports }: ClusterTables, { run_id: id, service, tasks }: JobRun): string[] {
  const outputs = [...(reports.get(tasks?.[0]?.node_id ?? '')?.outputs.values() ?? [])];
  const text = outputs.find((output) => output.service === service && output.runId === id)?.text.trimEnd();
  return text
    ? text
        .split('\n')
        .slice(-15)
        .map((line) => line.slice(0, 1024))
    : [];
}

/**
 * Returns the next step in rolling back a failed upgrade: it stops the new version, then the jobs, and waits for each.
 * Only then does the server return to its previous volume: a node that is cut off restarts the new version, and two
 * servers must never run on the previous volume.
 */
function stopAll(context: PlanContext, upgrading: Upgrading, begun: Upgrade): Step {
  const { change, entry } = upgrading;
  const { tables } = context.snapshot;
  if (newAssignments(tables, begun).length > 0)
    return entry.record.stopped
      ? { change }
      : { change: { ...change, phase: 'stopping' }, writes: [replace(entry, { ...entry.record, stopped: true })] };

  const active = [begun.dump, begun.load]
    .flatMap(({ name }) => [...(tables.jobRuns.get(name)?.values() ?? [])])
    .filter(({ record }) => !hasEnded(record));
  if (active.length === 0) return finish(context, upgrading, begun, { hasFailed: true });
  const running = active.filter(({ record }) => record.desired !== 'stopped').slice(0, 20);
  return { change, writes: running.map((run) => replace(run, { ...run.record, desired: 'stopped' })) };
}

/**
 * Returns the step that deletes the jobs of an upgrade, and gives the server its final record: the new version, or with
 * `hasFailed` the previous image and volume. The change then waits for the server, in the phase `settling`.
 */
function finish(
  context: PlanContext,
  { change, entry, upgrade }: Upgrading,
  begun: Upgrade,
  { hasFailed }: { hasFailed: boolean },
): Step {
  const { image, volumes = [] } = begun.dump.run ?? {};
  const [previousVolume = '', newVolume = 'NAME'] = volumes.map(({ source }) => source);
  const { output: _output, problem, ...succeeded } = change;
  const rollbackNote = `The server rolls back to ${image}, with all its data. To delete the incomplete copy: ${commandLine('deleteVolume', { name: newVolume })}`;
  const result = hasFailed
    ? { ...change, problem: `${problem?.slice(0, 600)}. ${rollbackNote}` }
    : { ...succeeded, upgrade: { ...upgrade, previous_volume: previousVolume } };

  // A rollback takes the image and the volume from the dump job, which a deployer may have changed.
  const author = begun.dump.run?.by_deployer ? 'deployer' : 'stored';
  const final = withAuthor(afterUpgrade(begun, hasFailed), entry.record, author);
  // Only in this phase has the upgrade stopped the server, and not a user.
  if (change.phase === 'stopping') delete final.stopped;
  return {
    ...waiting({ ...result, phase: 'settling' }, 'waiting for the server'),
    writes: [replace(entry, final), ...lastWrites(context, final, change)],
  };
}

/**
 * Waits until the server is ready after an upgrade or its rollback, and then ends the change. A rollback always ends as
 * failed, with its earlier `problem`. A cancellation ends the wait for an upgraded server, but not for a rollback.
 */
function settle(context: PlanContext, { change, entry, server, upgrade }: Upgrading): Step {
  if (change.problem === undefined && server.image !== upgrade.image)
    return ending(
      change,
      `its data is upgraded to ${upgrade.image}, but its image was changed to ${server.image} meanwhile`,
    );

  const { state, text } = progressOfService(context, entry);
  const isWaitCancelled = change.cancelled && change.problem === undefined;
  if (state === 'waiting' && !isWaitCancelled) return waiting(change, `waiting for the server: ${text}`);
  if (state === 'done' || change.problem !== undefined) return ending(change);

  const previousDataNote = `The volume ${upgrade.previous_volume} has the data from before the upgrade`;
  return ending(
    change,
    `its data is upgraded to ${upgrade.image}, but it is not ready: ${text.slice(0, 600)}. ${previousDataNote}`,
  );
}
