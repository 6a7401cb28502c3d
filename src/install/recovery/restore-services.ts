// install --restore with --machines-are-off or --drill: restores the volumes of all lost machines, and waits for all
// services.
// Guarantees: the exit code is 0 only if no service waits for data, and all services are ready. A later run restores no
// volume a second time.
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { advise, commandFor, commandLine, commandName } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { prefixOf } from '#model/core/keys.ts';
import { installPaths } from '#model/install/installation.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import { type NewBackupTarget, saveBackupTarget } from '#ops/backups/targets.ts';
import { createRun, forEverMs, runRows } from '#ops/jobs/runs.ts';
import { createMove, moveRows } from '#ops/moves/moves.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readSnapshot, tableReader } from '#ops/store/snapshot.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { type Row, type Rows, waitRows } from '#ops/store/wait-rows.ts';
import { serviceRows } from '#ops/apps/wait/services.ts';
import { createContext } from '#plan/placement/context.ts';
import { isFaulty, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import {
  emptyLostNodes,
  hasNoNode,
  lossWrites,
  missingData,
  passwordJobs,
  planRestores,
  type Rerun,
  restoreWarnings,
  type Shortfall,
  type Successor,
  unsavedPaths,
  whyNotContinued,
  withMissingPaths,
} from '#plan/install/recovery/total-loss.ts';
import { rebuildProgress, servicesWithLostImage } from '#plan/stacks/recreation.ts';
import { lacksOnlyNodes } from '#plan/volumes/replicated.ts';
import { deleteNodeKeys } from '#store/node-keys.ts';
import { visible } from '#platform/terminal.ts';
import { adminEnvironment, insist } from '#install/machine/admin.ts';
import { closingAfter, type InstallContext, type InstallHost } from '#install/context.ts';
import { listBackups } from './list-backups.ts';
import { type FoundBackup, readUnfinished, runningAmong, saveUnfinished, type Unfinished } from './restore.ts';
import { deleteNode } from '#ops/nodes/delete.ts';
import { confirmRestore } from '#ops/install/restore.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';

const servicesMs = 600_000;
const buildsMs = 3_600_000;
const writesAtOnce = 20;

const snapshotOf = async (context: InstallContext): Promise<ClusterSnapshot> => (await readSnapshot(context)).snapshot;

/**
 * Returns whether a directory has a visible file outside of `mounts`. A restore or an agent may have created those on a
 * bare mount point.
 */
function hasOwnFiles(directory: string, mounts: ReadonlySet<string>): boolean {
  return readdirSync(directory, { withFileTypes: true }).some((entry) => {
    const path = join(directory, entry.name);
    return !entry.name.startsWith('.') && !mounts.has(path) && (!entry.isDirectory() || hasOwnFiles(path, mounts));
  });
}

async function withCluster<T>(host: InstallHost, use: (context: InstallContext) => Promise<T>): Promise<T> {
  return closingAfter(await host.open({ timeout: '3m' }, { env: adminEnvironment, terminal: host.terminal }), use);
}

/** Throws `conflict` unless this run continues the restore that has created this machine's store. */
export async function checkRerun(host: InstallHost, nodeId: string, rerun: Rerun): Promise<void> {
  const why = whyNotContinued(createContext(await withCluster(host, snapshotOf)), nodeId, rerun);
  if (why !== undefined)
    throw new PhotonError(
      'conflict',
      `nothing was restored: this machine has a store in ${installPaths.store}, and ${why}`,
      {
        next: advise`To keep it, omit --restore; ${commandName('restoreBackup')} restores a volume. To delete it and all volumes here: ${commandFor('uninstall', { purge: true })}`,
      },
    );
}

/**
 * Restores the lost machines' volumes onto this node, the `successor`, and waits until all services are ready. Prints
 * what is missing, and returns the exit code. Throws `conflict` if a previous machine still runs, and `aborted`.
 */
export function restoreServices(
  host: InstallHost,
  backup: FoundBackup,
  successor: Successor,
  isDrill: boolean,
): Promise<number> {
  return withCluster(host, async (context) => {
    const state = await readUnfinished(backup);
    // An earlier run may have created the store without the flag.
    if (isDrill)
      await changeRecord(context, 'cluster', [], (meta) => ({
        ...meta,
        ...(meta.restore && { restore: { ...meta.restore, is_drill: true } }),
      }));
    if (state && !state.isLossRecorded) {
      await retryOnConflict(() => recordLoss(context, successor, state));
      await saveUnfinished({ ...state, isLossRecorded: true });
    }
    await confirmRestore(context);
    await awaitNode(context, successor.nodeId);
    const { target } = backup;
    if (target && (await snapshotOf(context)).tables.backupTargets.has(target.name))
      await renewTarget((input) => saveBackupTarget(context, input), target);
    const { tables } = await snapshotOf(context);
    const stillMissingPaths = unsavedPaths(tables).filter((path) =>
      tables.meta?.record.restore?.missing?.paths.includes(path),
    );
    await recordMissingPaths(context, successor.nodeId, stillMissingPaths);
    const shortfalls = await restoreWithImages(host, context, successor.nodeId);
    shortfalls.push(...(await setPasswords(host, context)));
    shortfalls.push(...(await awaitServices(host, context, shortfalls)));
    // Only services on other nodes mount the remaining paths, and no later run would end their holds.
    if (shortfalls.length === 0) await recordMissingPaths(context, successor.nodeId, []);
    if (tables.meta?.record.restore?.is_drill)
      context.terminal.out(
        `This cluster is a drill, and makes no backups. To end it: ${commandLine('uninstall', { purge: true })}\n`,
      );
    return report(context, shortfalls, restoreWarnings((await snapshotOf(context)).tables));
  });
}

/**
 * Saves the location and the keys of this run: those in the backup may be outdated. Throws, as for a sealed cluster.
 */
export async function renewTarget(
  save: (target: NewBackupTarget) => Promise<unknown>,
  target: NewBackupTarget,
): Promise<void> {
  try {
    // This run has read the cluster's backup with these keys, and a drill must not write there.
    await save({ ...target, force: true, skipTest: true });
  } catch (thrown) {
    const error = asPhotonError(thrown);
    throw new PhotonError(error.code, `no volume was restored in this run: ${error.describe()}`, {
      next: `${error.next ?? 'Fix that'}. Then run install --restore again, with the same options`,
    });
  }
}

/** Records that the other machines of a restored cluster are lost. Throws `conflict` if an agent still runs on one. */
async function recordLoss(
  context: InstallContext,
  successor: Successor,
  { hasJoined: hasData, replaced }: Unfinished,
): Promise<void> {
  const { tables } = await snapshotOf(context);
  const others = [...tables.nodes].flatMap(([id, { record }]) =>
    id === successor.nodeId || tables.liveness.has(id) ? [] : record,
  );
  const running = tables.meta?.record.restore?.is_drill ? [] : await runningAmong(others.concat(replaced ?? []));
  if (running.length > 0)
    throw new PhotonError(
      'conflict',
      `could not restore the volumes: an agent still runs on ${running.join(', ')}, with newer data`,
      {
        next: advise`To keep these machines: ${commandFor('reconnect')}. To practise, use --drill instead. Otherwise turn them off, and run the same command again`,
      },
    );
  const lost = new Set(others.map(({ node_id: id }) => id));
  // The controller would copy their reports into the records again.
  for (const id of lost) await deleteNodeKeys(context.store, context.clusterId, id, []);
  // Once the cluster continues, apps may have written data here.
  if (!hasData && tables.meta?.record.restore?.confirmed === false) lost.add(successor.nodeId);
  await recordMissingPaths(context, successor.nodeId, unsavedPaths(tables));
  const writes = lossWrites(tables, lost, successor).map(({ record, ...write }) => ({
    ...write,
    ...(record && { value: encodeRecord(record) }),
  }));
  while (writes.length > 0)
    await commitAudited(context, { writes: writes.splice(0, writesAtOnce) }, [
      { action: 'machines_lost', subject: `cluster/${context.clusterId}` },
    ]);
}

/** Records which of these paths are missing or empty on this machine. */
async function recordMissingPaths(context: InstallContext, nodeId: string, needed: readonly string[]): Promise<void> {
  const { services } = (await snapshotOf(context)).tables;
  const mounts = new Set(
    [...services.values()].flatMap(({ record }) => (record.run?.volumes ?? []).map(({ source }) => join(source, '.'))),
  );
  const paths = needed.filter(
    (path) => !existsSync(path) || (statSync(path).isDirectory() && !hasOwnFiles(path, mounts)),
  );
  await changeRecord(context, 'cluster', [], (meta) => withMissingPaths(meta, nodeId, paths));
}

/** Waits until the agent of this machine has reported to the restored cluster, and can run apps. */
async function awaitNode(context: InstallContext, nodeId: string): Promise<void> {
  context.terminal.err(`waiting for node/${nodeId}\n`);
  await insist(context.signal, `a report of node/${nodeId}`, async () => {
    const snapshot = await snapshotOf(context);
    const node = createContext(snapshot).nodes.get(nodeId);
    if (node.health !== 'alive' || isFaulty(node))
      throw new PhotonError('timeout', `node/${nodeId} ${whyNotPlaceable(node)}`, {
        next: advise`Run ${commandFor('diagnoseCluster')}, then the same command again`,
      });
    return (
      (node.entry?.record.last_heartbeat ?? '') > (snapshot.tables.meta?.record.restore?.restored_at ?? '') || undefined
    );
  });
}

/**
 * Restores the data, and waits for the images that the controller builds again. The data of their services comes last,
 * because its restore needs the image, and the git server may be one of the other services.
 */
async function restoreWithImages(host: InstallHost, context: InstallContext, nodeId: string): Promise<Shortfall[]> {
  const unbuilt = servicesWithLostImage((await snapshotOf(context)).tables);
  const missing = await restoreData(host, context, nodeId);
  if (unbuilt.length === 0) return missing;

  const stacks = [...new Set(unbuilt.flatMap(({ stack }) => stack ?? []))];
  context.terminal.out(`building the images of ${count(stacks.length, 'stack')}\n`);
  const unfinished = await awaitAll(host, context, rebuildRows(context, stacks), buildsMs);
  const failed = unfinished.map(([{ name }, { text }]) => ({
    name: `stack ${name}`,
    services: unbuilt.filter(({ stack }) => stack === name).map((service) => service.name),
    problem: `its images are lost: ${text}`,
    advice: `fix the cause, or deploy the latest commit: ${commandLine('resumeStack', { stack: name })}`,
  }));
  return [...failed, ...(await restoreData(host, context, nodeId))];
}

/** Returns the rows that show the progress of building these stacks again. */
function rebuildRows({ clusterId }: InstallContext, stacks: readonly string[]): Rows {
  const kinds = ['service', 'service-status', 'node', 'liveness', 'stack', 'stack-status'] as const;
  const watched = kinds.map((kind) => prefixOf(clusterId, kind));
  const readTables = tableReader(clusterId, watched);
  const rows = stacks.map(
    (stack): Row => ({
      name: stack,
      evaluate: (mirror) =>
        rebuildProgress(readTables(mirror), stack, mirroredEntry(clusterId, mirror, 'stack-status', stack)?.record),
    }),
  );
  return { rows, watched };
}

/**
 * Restores the volumes onto this node, deletes the lost nodes that are then empty, and returns what is still missing.
 */
async function restoreData(host: InstallHost, context: InstallContext, nodeId: string): Promise<Shortfall[]> {
  const listings = await listBackups(context, (await snapshotOf(context)).tables, nodeId);
  const { running: moves, start } = planRestores(createContext(await snapshotOf(context)), nodeId, listings);
  for (const move of start) moves.push((await createMove(context, move)).move);
  if (moves.length > 0)
    context.terminal.out(`restoring ${count(moves.flatMap(({ volumes = [] }) => volumes).length, 'volume')}\n`);
  const ids = moves.map(({ move_id: id, service }) => `${service}/${id}`);
  await awaitAll(host, context, moveRows(context, ids), forEverMs);
  const snapshot = await snapshotOf(context);
  for (const node of emptyLostNodes(snapshot.tables)) {
    await deleteNode(context, { node, force: true });
    context.terminal.out(`node/${node} is deleted, and its certificates are revoked\n`);
  }
  return missingData(createContext(snapshot), nodeId);
}

/**
 * Runs the jobs that set the passwords of restored databases, one after another, and returns those that have not
 * succeeded.
 */
async function setPasswords(host: InstallHost, context: InstallContext): Promise<Shortfall[]> {
  const failed: Shortfall[] = [];
  for (const job of passwordJobs((await snapshotOf(context)).tables)) {
    const { run } = await createRun(context, job);
    const left = await awaitAll(host, context, runRows(context, [run]), servicesMs);
    const advice = `set the password of its database: ${commandLine('runJob', { job })}`;
    failed.push(...left.map(([, { text }]) => ({ name: job, services: [], problem: text, advice })));
  }
  return failed;
}

/** Waits for the services that have their data, and returns those that are not ready. */
async function awaitServices(
  host: InstallHost,
  context: InstallContext,
  missing: readonly Shortfall[],
): Promise<Shortfall[]> {
  const { tables } = await snapshotOf(context);
  const waiting = new Set(missing.flatMap(({ services }) => services));
  const targets = [...tables.services].flatMap(([service, { modRevision }]) =>
    waiting.has(service) ? [] : { service, modRevision },
  );
  context.terminal.out(`waiting for ${count(targets.length, 'service')}\n`);
  const { rows, watched } = serviceRows(context, targets);
  const restored = rows.map((row) => untilRestored(context, row));
  const left = await awaitAll(host, context, { rows: restored, watched }, servicesMs);
  return left.map(([{ name }, { advice = commandLine('explainSubject', { subject: name }), text }]) => ({
    name,
    services: [name],
    problem: text,
    advice,
  }));
}

/**
 * Adapts a service's progress row to a restore. It is done once all replicas that have a node are ready, and has failed
 * if none has one. If its rollout was paused or had failed before, only the number of ready instances counts.
 */
function untilRestored({ clusterId }: InstallContext, row: Row): Row {
  const evaluate: Row['evaluate'] = (mirror) => {
    const status = mirroredEntry(clusterId, mirror, 'service-status', row.name)?.record;
    if (status?.observed_mod_revision && lacksOnlyNodes(status))
      return { state: 'done', text: `${status.ready}/${status.desired} ready; the others wait for nodes` };
    if (status?.observed_mod_revision && hasNoNode(status)) return { ...row.evaluate(mirror), state: 'failed' };
    if (!status?.observed_mod_revision || ['complete', 'progressing', undefined].includes(status.rollout?.state))
      return row.evaluate(mirror);
    const { completed = 0, desired, ready } = status;
    return { state: ready + completed >= desired ? 'done' : 'waiting', text: `${ready}/${desired} ready` };
  };
  return { ...row, evaluate };
}

/** Shows the rows until each one is done or has failed, and returns those that are not done. Throws `aborted`. */
async function awaitAll(
  host: InstallHost,
  context: InstallContext,
  { rows, watched }: Rows,
  timeoutMs: number,
): Promise<[Row, Progress][]> {
  if (rows.length === 0) return [];
  const latestProgress = new Map<Row, Progress>(
    rows.map((row) => [row, { state: 'waiting', text: 'the store did not respond' }]),
  );
  const rowsWithDeferredFailure = rows.map(
    (row, at): Row => ({
      name: row.name,
      evaluate: (mirror) => {
        // The first row evaluates all, so that each sees the current state of the others.
        if (at === 0) for (const row of rows) latestProgress.set(row, row.evaluate(mirror));
        const { advice: _advice, ...progress } = latestProgress.get(row) as Progress;
        // The first failure would end the wait.
        const othersStillWait =
          progress.state === 'failed' && [...latestProgress.values()].some(({ state }) => state === 'waiting');
        return othersStillWait ? { ...progress, state: 'waiting' } : progress;
      },
    }),
  );
  await host.showWait(
    context.endpoints,
    waitRows(context, { rows: rowsWithDeferredFailure, watched }, timeoutMs),
    timeoutMs,
  );
  if (context.signal.aborted)
    throw new PhotonError('aborted', 'the restore is not complete', {
      next: 'To continue, run the same command again',
    });
  return [...latestProgress].filter(([, { state }]) => state !== 'done');
}

/** Prints what was not restored and what to check, and returns the exit code. */
function report({ terminal }: InstallContext, shortfalls: readonly Shortfall[], warnings: readonly string[]): number {
  if (warnings.length > 0)
    terminal.out(`\nCheck this data:\n${warnings.map((text) => `  ${visible(text)}\n`).join('')}`);
  if (shortfalls.length === 0) {
    terminal.out(`All services and ${warnings.length > 0 ? 'all other ' : ''}volumes are restored.\n`);
    return exitCodes.done;
  }
  const lines = shortfalls.map(
    ({ advice, name, problem }) => `  ${name}: ${visible(problem)}\n    do: ${visible(advice)}\n`,
  );
  terminal.err(`\nNot restored:\n${lines.join('')}Then run the same command again. It keeps what is restored.\n`);
  return exitCodes.failed;
}
