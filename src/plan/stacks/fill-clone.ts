// Gives a new clone the data of a stack's backup: restores into its volumes, and into its own database servers. Pure.
// Guarantees: reads only that backup, and writes only to slots that have no data, and to servers of the clone. The
// clone runs only after all of it is restored; after a failure it never does.
import { sha256Hex } from '#model/core/digest.ts';
import type { Move, Service, Stack } from '#model/core/generated.ts';
import { requestedDatabasesOf, sqlNameOf } from '#model/databases/requests.ts';
import { isRehearsal } from '#model/stacks/clones.ts';
import type { Entry } from '#model/store/entry.ts';
import { dataVolumes, runOfSlot, volumeOfSlot } from '#model/volumes/mounts.ts';
import { volumeAt, volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { runOf, stackBackupsOf, type WholeBackup, whyIncomplete } from '#plan/backups/stack-backups.ts';
import { planAction, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { upgradedMajorOf } from '#plan/databases/compose-server.ts';
import { databaseRestoreFrom } from '#plan/databases/from-backup.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { chooseNode, maxParts, type RestorePart } from '#plan/moves/restore-request.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { hasEnded, newMove, slotName } from '#plan/volumes/move-record.ts';
import { cloneNamesOf } from './clones.ts';
import { servicesIn } from './deployment-records.ts';
import { needsDataOf } from './rehearsal.ts';

type Progress = 'done' | 'waiting' | { problem: string };

/** A clone that awaits its data. */
interface Filling {
  context: PlanContext;
  entry: Entry<Stack>;
  backup: WholeBackup;
  /** The databases that an operator trusts. */
  trusted: string[] | undefined;
  /** Each service of the original, as it was at the backup, with the one that the clone has for it. */
  pairs: { original: Service; copy: Service }[];
}

/** Advances each clone that awaits its data, and records when it has it, or why it cannot get it. */
export function fillClones(context: PlanContext): void {
  for (const entry of context.snapshot.tables.stacks.values()) {
    const { clone } = entry.record;
    if (!clone?.awaits_data || clone.problem !== undefined) continue;

    const progress = fill(context, entry);
    if (progress === 'waiting') continue;

    const { awaits_data: _awaits, ...filled } = clone;
    const next = progress === 'done' ? filled : { ...clone, problem: progress.problem.slice(0, 1000).toWellFormed() };
    planAction(context, 'clone_advance', entry.key, next.problem ?? 'it has its data', [
      replace(entry, { ...entry.record, clone: next }),
    ]);
  }
}

function fill(context: PlanContext, entry: Entry<Stack>): Progress {
  const { tables } = context.snapshot;
  const { clone, stack } = entry.record;
  const run = clone?.backup ?? '';
  const backup = findRun(tables, run);
  if (!backup) return { problem: `there is no backup ${run}` };
  if (backup.record.ended_at === undefined) return 'waiting';
  if (!backup.isComplete) return { problem: `the backup ${run} has failed: ${whyIncomplete(backup)}` };

  const refusal = clone?.by_operator ? undefined : whyOnlyOperator(tables, backup.parts);
  if (refusal !== undefined) return { problem: refusal };

  if (!hasAllServices(tables, entry.record)) return 'waiting';

  const trusted = clone?.by_operator && !clone.is_disposable ? clone.trusted_databases : undefined;
  const filling = { context, entry, backup, trusted, pairs: pairsOf(tables, stack, backup) };
  const problem = whyNotRehearsable(filling);
  return problem === undefined ? combine([restoreVolumes(filling), restoreDatabases(filling)]) : { problem };
}

/**
 * Returns why the clone of a rehearsal would have an empty database, on which each migration passes. The rehearsal
 * cannot check that itself if its author has only a role for the stack, which hides a shared server.
 */
function whyNotRehearsable({ backup, context, entry, pairs }: Filling): string | undefined {
  if (!isRehearsal(entry.record)) return undefined;

  const unsaved = pairs
    .flatMap(({ original }) => requestedDatabasesOf(original))
    .filter(({ server }) => needsDataOf(context.snapshot.tables, server))
    .find(
      ({ name, server }) => !backup.parts.some((part) => part.service === server && part.databases?.includes(name)),
    );
  return unsaved && `the stack's backup lacks the database ${sqlNameOf(unsaved)} of ${unsaved.server}`;
}

/** Checks whether the current deployment has written its records. An earlier clone of this name may have left a status. */
function hasAllServices(tables: ClusterTables, { cancelled = 0, deployment: number = 0, stack }: Stack): boolean {
  const deployment = tables.deployments.get(stack)?.get(String(number))?.record;
  const status = tables.deploymentStatuses.get(stack)?.get(String(number))?.record;
  return number > cancelled && status?.applied === true && status.uid === deployment?.uid && !status.partial;
}

function combine(all: readonly Progress[]): Progress {
  return all.find((progress) => typeof progress === 'object') ?? (all.includes('waiting') ? 'waiting' : 'done');
}

/** Returns why no deployer may clone these parts: a deployer could not read their data in the original either. */
export function whyOnlyOperator({ grants }: ClusterTables, parts: WholeBackup['parts']): string | undefined {
  const granted = parts.find(
    ({ service, sources }) => grants.has(service) || sources.some((source) => source.startsWith('/')),
  );
  return granted && `only an operator clones the data of ${granted.service}, which has a grant for host access`;
}

/** Returns the backup `STACK/ID`. */
function findRun(tables: ClusterTables, run: string): WholeBackup | undefined {
  return stackBackupsOf(tables, run.replace(/\/.*/, '')).find(({ record }) => runOf(record) === run);
}

/** Returns the services of a stack as they were at a backup. */
function originalsOf({ deployments, services }: ClusterTables, { parts, record }: WholeBackup): Service[] {
  const deployed = servicesIn(deployments.get(record.stack)?.get(String(record.deployment))?.record.services);
  const present = [...services.values()].flatMap((entry) => (entry.record.stack === record.stack ? entry.record : []));

  // An upgrade of a database changes its service without a deployment.
  const upgraded = parts.flatMap(({ sources }) => sources).filter((source) => upgradedMajorOf(source) !== undefined);
  const isUpgraded = ({ run }: Service): boolean => dataVolumes(run).some(({ source }) => upgraded.includes(source));
  const newer = present.filter((service) => !deployed.has(service.name) || isUpgraded(service));
  return [...new Map([...deployed, ...newer.map((service) => [service.name, service] as const)]).values()];
}

/** Returns the service whose data this service of a clone gets. */
export function originalOf(tables: ClusterTables, { clone, stack }: Stack, service: string): Service | undefined {
  const backup = findRun(tables, clone?.backup ?? '');
  if (!backup) return undefined;

  const renaming = { from: backup.record.stack, to: stack };
  return originalsOf(tables, backup).find(({ name }) => cloneNamesOf(name, renaming).includes(service));
}

function pairsOf(tables: ClusterTables, stack: string, backup: WholeBackup): Filling['pairs'] {
  const { services } = tables;
  return originalsOf(tables, backup).flatMap((original) => {
    const candidates = cloneNamesOf(original.name, { from: backup.record.stack, to: stack });
    const copy = candidates.map((name) => services.get(name)?.record).find((service) => service?.stack === stack);
    return copy && !isOfDatabase(copy) ? { original, copy } : [];
  });
}

// ---------------------------------------------------------------- volumes

/** Restores the volumes, with one move for all that was on one node: those services may have to run together. */
function restoreVolumes(filling: Filling): Progress {
  const { tables } = filling.context.snapshot;
  const parts: RestorePart[] = [];
  for (const saved of filling.backup.parts) {
    // A server has the databases of other stacks too, and a deployer can list it among the services of a deployment.
    if (saved.databases) continue;

    const pair = filling.pairs.find(({ original }) => original.name === saved.service);
    if (!pair || !saved.snapshot) continue;

    const part = { service: pair.copy.name, slot: saved.slot, sources: [] as string[] };
    const from = { service: saved.service, slot: saved.slot, sources: [] as string[] };
    for (const source of saved.sources) {
      const volume = volumeFor(source, saved.slot, pair);
      if (volume === undefined) return { problem: `${pair.copy.name} has no volume for the data of ${source}` };
      // Several slots may save a volume that they share.
      if ([part, ...parts].some(({ sources }) => sources.includes(volume))) continue;
      part.sources.push(volume);
      from.sources.push(source);
    }
    if (part.sources.length > 0)
      parts.push({ ...part, target: saved.snapshot.target, snapshot: saved.snapshot.id, from });
  }

  const nodeOf = ({ from }: RestorePart) =>
    tables.backups.get(from?.service ?? '')?.get(String(from?.slot))?.record.node_id;
  const groups = [...Map.groupBy(parts, nodeOf)];
  return combine(groups.map(([node, group]) => restoreGroup(filling, group, node)));
}

/** Returns the clone's volume at the path where the original has mounted `source`. */
function volumeFor(source: string, slot: number, { copy, original }: Filling['pairs'][number]): string | undefined {
  const { target } = dataVolumes(runOfSlot(original.run, slot)).find((mount) => mount.source === source) ?? {};
  const mounted = dataVolumes(runOfSlot(copy.run, slot)).find((mount) => mount.target === target);
  const prefix = copy.run?.image_volumes;
  if (mounted || prefix === undefined) return mounted?.source;

  // The original may have taken a volume of its image over from Docker Compose.
  if (target !== undefined) return volumeOfSlot(volumeAt(prefix, target), slot);
  const originalPrefix = volumePrefixOf(source);
  return originalPrefix && prefix + source.slice(originalPrefix.length);
}

/** Starts the move for some parts, or returns its progress. `origin`: the node that has made their backups. */
function restoreGroup(
  { context, entry, trusted }: Filling,
  parts: RestorePart[],
  origin: string | undefined,
): Progress {
  const { nowMs, tables } = context.snapshot;
  const slots = parts.map(({ service, slot }) => ({ service, slot }));
  const volumes = parts.flatMap(({ sources }) => sources);
  const request = { service: '', slot: 0, ...slots[0], to: '', trigger: 'clone' as const, slots, volumes };
  const restore = { parts, ...(trusted && { trusted_databases: trusted }) };
  // An earlier clone of this name has other ids.
  const move = newMove({ ...request, restore }, String(entry.createRevision), nowMs);
  const key = context.key('move', move.service, move.move_id);
  const started = tables.moves.get(key)?.record;
  if (started) return progressOfMove(started);

  const used = slots.find(({ service, slot }) => tables.volumes.get(service)?.has(String(slot)));
  if (used) return { problem: `${slotName(used)} has data already` };
  if (parts.length > maxParts) return { problem: `more than ${maxParts} of its slots have their data on one node` };

  const isOnNode = parts.some(({ target }) => {
    const record = tables.backupTargets.get(target)?.record;
    return record && !isRemote(record);
  });
  const group = { node: '', slots, volumes, records: [], assignments: [], jobs: [] };
  const to = chooseNode(context, group, isOnNode ? origin : undefined, context.moves.underWay, {});
  if (typeof to !== 'string') return { problem: to.problem };

  planAction(context, 'move_start', key, `the clone ${entry.record.stack} needs its data`, [
    { key, record: { ...move, to }, expect: 0 },
  ]);
  return 'waiting';
}

/** A move is `starting` until its services are ready, which they are not before the whole clone has its data. */
function progressOfMove(move: Move): Progress {
  if (move.phase === 'done' || (move.phase === 'starting' && !move.restore?.holds)) return 'done';
  return hasEnded(move) ? { problem: `could not restore ${slotName(move)}: ${move.problem}` } : 'waiting';
}

// ---------------------------------------------------------------- databases

type DatabaseRestore = Parameters<typeof databaseRestoreFrom>[0];

/** Restores the databases that the original has on servers of `db create`. */
function restoreDatabases(filling: Filling): Progress {
  const { backup, context, entry, pairs, trusted } = filling;
  const restores = new Map<string, DatabaseRestore>();
  for (const { copy, original } of pairs)
    for (const requested of requestedDatabasesOf(copy)) {
      const saved = requestedDatabasesOf(original).find(({ env }) => env === requested.env);
      const { snapshot } =
        backup.parts.find(({ databases, service }) => service === saved?.server && databases?.includes(saved.name)) ??
        {};
      if (!saved || !snapshot) continue;

      const server = context.snapshot.tables.services.get(requested.server)?.record;
      if (server?.stack !== entry.record.stack) return { problem: `${requested.server} is no server of the clone` };

      // A deployer can write any stack into the services of a deployment.
      const from = { service: saved.server, database: sqlNameOf({ ...saved, stack: backup.record.stack }), snapshot };
      const database = sqlNameOf(requested);
      restores.set(`${server.name} ${database}`, { server, database, from, trusted });
    }

  const sorted = [...restores].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, restore]) => restore);
  const byServer = Map.groupBy(sorted, ({ server }) => server.name);
  return combine([...byServer].map(([server, ofServer]) => restoreOnServer(filling, server, ofServer)));
}

/** Restores the databases of one server, one after another. Its record of changes says which one was the last. */
function restoreOnServer({ context, entry }: Filling, server: string, restores: DatabaseRestore[]): Progress {
  const { nowMs, tables } = context.snapshot;
  const idOf = ({ database }: DatabaseRestore): string => sha256Hex(`${entry.createRevision} ${database}`).slice(0, 6);
  const last = tables.databaseChanges.get(server);
  if (last && last.record.outcome === undefined) return 'waiting';

  const lastIndex = restores.findIndex((restore) => idOf(restore) === last?.record.request_id);
  if (last && lastIndex >= 0 && last.record.outcome !== 'done')
    return {
      problem: `could not restore ${restores[lastIndex]?.database}: ${last.record.problem ?? 'it was cancelled'}`,
    };

  const next = restores[lastIndex + 1];
  if (!next) return 'done';

  const key = context.key('database-change', server);
  if (!writtenKeys(context).has(key))
    planAction(context, 'database_advance', key, `the clone ${entry.record.stack} needs its data`, [
      { key, record: databaseRestoreFrom(next, idOf(next), nowMs), expect: last?.modRevision ?? 0 },
    ]);
  return 'waiting';
}
