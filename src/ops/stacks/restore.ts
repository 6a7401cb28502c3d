// Restores all data of a stack from one backup, and with it the deployment that ran (ADR 67).
// Guarantees: a refusal writes nothing. The stack rolls back only once all its data is in place, and stays stopped until
// then. The same call continues an interrupted one.
import { describeInstant, trustWarning } from '#model/backups/words.ts';
import { type Advice, adviceIn, advise, asSentence, commandFor } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move, StackBackup } from '#model/core/generated.ts';
import { sameJson, unlessEmpty } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { follow } from '#ops/core/stream.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { rollbackStack } from './redeploy.ts';
import { stackRows, waitDeployed } from './wait.ts';
import { changeOf, commitAudited } from '#ops/store/audited-commit.ts';
import { changeRecord, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type Wait, waitRows } from '#ops/store/wait-rows.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { moveName } from '#plan/activities/moves.ts';
import {
  newestParts,
  newestWhole,
  runOf,
  spreadOf,
  stackBackupsOf,
  type WholeBackup,
  whyIncomplete,
} from '#plan/backups/stack-backups.ts';
import { runningDeploymentOf } from '#plan/backups/stack-runs.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { requestStackRestore, unrestoredData } from '#plan/moves/restore-stack.ts';
import { createContext } from '#plan/placement/context.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { hasEnded, isBeforeSwitch, movesOf, movesWith, slotName } from '#plan/volumes/move-record.ts';
import { moveRows } from '#ops/moves/moves.ts';

/** The input of `restoreStack`. */
export interface StackRestoreInput extends Consent {
  stack: string;
  /** The id of a complete backup of the stack. Default: the newest one. */
  backup?: string | undefined;
  /** A time, a day, or a duration before now. Later backups are ignored. */
  at?: string | undefined;
  /** The stack also rolls back to the deployment that ran at the backup. */
  withDeployment?: boolean | undefined;
  /** The load may give the apps of these databases the rights of their server's administrator. */
  trust?: string[] | undefined;
  /** The caller confirms that the machines of lost nodes are off. */
  isMachineOff?: boolean | undefined;
  /** The caller confirms that older data replaces the data in use. */
  confirm?: boolean | undefined;
}

type RestoreContext = Parameters<typeof rollbackStack>[0];

/** What is restored. Without `backup_id`, the parts are separate backups of the stack's slots. */
interface Source {
  record: Pick<StackBackup, 'stack'> & Partial<StackBackup>;
  parts: WholeBackup['parts'];
}

/** How long the services may take to be ready on the restored data. */
const readyTimeoutMs = 900_000;

/**
 * Restores all volumes and databases of a stack, and waits until its services are ready. The previous data stays. A
 * stack without a complete backup gets the newest one of each service. Throws `not_found`, `invalid_argument`,
 * `unsupported` with what to do, `unconfirmed` without `confirm`, and with `withDeployment` as `rollbackStack`.
 * @role operator, changes
 */
export async function* restoreStack(context: RestoreContext, input: StackRestoreInput): Wait {
  const {
    at: _at,
    backup: _backup,
    confirm: _confirm,
    isMachineOff: _off,
    trust: _trust,
    withDeployment: _with,
    ...consent
  } = input;
  const { moves, rollsBackTo } = await startOrContinue(context, input);
  const names = moves.map(moveName);

  if (rollsBackTo !== undefined) {
    const switched = yield* waitRows(context, moveRows(context, names, 'switched'), forEverMs);
    if (switched.outcome !== 'done') return switched;

    const rollback = rollbackStack(context, { ...consent, to: rollsBackTo, noBackup: true });
    const deployed = await follow(rollback, () => undefined);
    if (!deployed.some(({ kind }) => kind === 'deployment')) await releaseDeployment(context, moves);
    const rolledBack = yield* waitDeployed(context, { deployed, timeoutMs: forEverMs });
    if (rolledBack.outcome !== 'done') return rolledBack;
  }

  const restored = yield* waitRows(context, moveRows(context, names), forEverMs);
  if (restored.outcome !== 'done' || rollsBackTo !== undefined) return restored;
  return yield* waitRows(context, await stackRows(context, { stack: input.stack }), readyTimeoutMs);
}

/** Creates the moves of a restore, unless it is under way. `rollsBackTo`: the deployment that they wait for. */
async function startOrContinue(
  context: RestoreContext,
  input: StackRestoreInput,
): Promise<{ moves: Move[]; rollsBackTo: number | undefined }> {
  const stack = idOf('stack', input.stack);
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  const open = movesOf(tables).flatMap(({ record }) =>
    hasEnded(record) || yieldsTo(tables, record, stack) ? [] : record,
  );
  const underWay = open.filter(({ restore }) => restore?.stack === stack);
  const { held_deployment: heldDeployment, run, trusted_databases: trusted = [] } = underWay[0]?.restore ?? {};

  const isNewest = (input.backup ?? input.at) === undefined;
  const source = chooseSource(context, tables, stack, isNewest ? { ...input, backup: run?.split('/')[1] } : input);
  const deployment = input.withDeployment ? earlierDeployment(tables, source) : undefined;

  if (underWay.length > 0) {
    const isSame = run === runOfSource(source) && (deployment === undefined || heldDeployment !== undefined);
    const hasFailed = underWay.some((move) =>
      movesWith(tables, move).some((other) => hasEnded(other) && other.phase !== 'done'),
    );
    const loadsWithOtherRights = underWay.some(isBeforeSwitch) && !sameJson(trusted, input.trust ?? []);
    if (!isSame || loadsWithOtherRights || hasFailed)
      throw refusal(
        stack,
        'another restore of it is under way',
        advise`Wait for its end, or cancel it: ${commandFor('listActivities', { kind: 'move' })}`,
      );
    const isHeld = heldDeployment !== undefined && heldDeployment === runningDeploymentOf(tables, stack).deployment;
    return { moves: underWay, rollsBackTo: isHeld ? source.record.deployment : undefined };
  }

  if (deployment !== undefined) await checkRollback(context, source, deployment, input);

  const seeded = { ...snapshot, nonce: context.random.hex(8) };
  const options = {
    trigger: 'operator',
    is_source_off: input.isMachineOff,
    trusted_databases: unlessEmpty(input.trust ?? []),
    withDeployment: deployment !== undefined,
  } as const;
  const moves = requestStackRestore(createContext(seeded), source, options, open);
  if ('advice' in moves) throw refusal(stack, moves.problem, asSentence(adviceIn(moves)));
  if (!input.confirm) throw unconfirmed(snapshot, source, moves, deployment);

  const writes = moves.map((move) => ({
    key: keyOf(context.clusterId, 'move', move.service, move.move_id),
    expect: 0,
    value: encodeRecord(validated('move', move)),
  }));
  await commitAudited(
    context,
    { writes },
    writes.map((write) => changeOf(context, write, undefined)),
  );
  return { moves, rollsBackTo: deployment };
}

/** Checks whether a move belongs to a retry that the controller cancels for a new restore of this stack. */
function yieldsTo(tables: ClusterTables, move: Move, stack: string): boolean {
  const isRetry = move.restore?.retry !== undefined && move.restore.stack === stack;
  return isRetry && movesWith(tables, move).every(({ switched_at: at }) => at === undefined);
}

function refusal(stack: string, problem: string, next: string | Advice): PhotonError {
  return new PhotonError('unsupported', `can't restore the stack ${stack}: ${problem}`, { next });
}

function runOfSource({ record: { backup_id: id, stack } }: Source): string | undefined {
  return id === undefined ? undefined : runOf({ stack, backup_id: id });
}

/** Returns the backup that the input names. Throws `invalid_argument` and `not_found`. */
function chooseSource(
  { clock }: OpContext,
  tables: ClusterTables,
  stack: string,
  { at: timeText, backup: id, withDeployment }: StackRestoreInput,
): Source {
  if (id !== undefined && timeText !== undefined) throw new PhotonError('invalid_argument', 'an id excludes --at');
  const next = advise`To list its backups: ${commandFor('listBackups', { slots: stack })}`;
  if (id !== undefined) {
    const named = stackBackupsOf(tables, stack).find(({ record }) => record.backup_id === id);
    if (!named) throw new PhotonError('not_found', `the stack ${stack} has no backup ${id}`, { next });
    if (named.isComplete) return named;
    const why = named.record.ended_at === undefined ? 'it is still running' : whyIncomplete(named);
    throw refusal(stack, `the backup ${id} is incomplete: ${why}`, next);
  }

  const at = timeText === undefined ? undefined : parseRestoreTime(timeText, clock.now());
  const whole = newestWhole(tables, stack, at);
  const separate = { record: { stack }, parts: newestParts(tables, stack, at) };

  // A single part is whole in each of its backups. No schedule makes runs for a stack that has only a database.
  const isSingle = separate.parts.length === 1 && whole?.parts.length === 1 && !withDeployment;
  const isOutdated = isSingle && (separate.parts[0]?.snapshot?.at ?? '') > whole.at;
  const source = whole && !isOutdated ? whole : separate;
  if (source.parts.some(({ snapshot }) => snapshot)) return source;
  throw new PhotonError('not_found', `the stack ${stack} has no backup${at === undefined ? '' : ` up to ${at}`}`, {
    next,
  });
}

/**
 * Returns the deployment of a backup; undefined if that still runs. Throws `unsupported` if the stack cannot return to
 * it together with the data.
 */
function earlierDeployment(tables: ClusterTables, { parts, record }: Source): number | undefined {
  const { deployment: number, deployment_uid: uid, stack } = record;
  const deployment = tables.deployments.get(stack)?.get(String(number))?.record;
  if (!deployment || deployment.uid !== uid)
    throw refusal(
      stack,
      'its history lacks the deployment of this backup',
      'Deploy the files of that time, and restore without --with-deployment',
    );
  if (number === runningDeploymentOf(tables, stack).deployment) return undefined;

  const services = servicesIn(deployment.services);
  const rollBackFirst = advise`Roll back first, and then restore without --with-deployment: ${commandFor('rollbackStack', { stack, to: deployment.number })}`;
  for (const { service: name, snapshot } of parts) {
    const then = services.get(name);
    const now = tables.services.get(name)?.record;
    if (then && !now) throw refusal(stack, `its service ${name} is deleted`, rollBackFirst);

    // The present image would load the dump, and might write files that the earlier one cannot open.
    const lacksRevision = !tables.revisions.get(name)?.has(snapshot?.revision ?? '');
    if (then && snapshot?.content === 'dump' && lacksRevision && then.run?.image !== now?.run?.image)
      throw refusal(stack, `the revision of ${name} that must load its dump is deleted`, rollBackFirst);
  }
  return number;
}

/**
 * Throws as the rollback would, as the stack cannot start without it once its data is replaced. A database that refuses
 * the earlier image does not count: the restore replaces its data first.
 */
async function checkRollback(
  context: RestoreContext,
  { parts, record: { stack } }: Source,
  to: number,
  { confirmed = [], laterRevisions = false }: Consent,
): Promise<void> {
  const input = { stack, to, laterRevisions };
  let needsGrant = false;
  try {
    for await (const event of rollbackStack(context, { ...input, dryRun: true }))
      if (event.type === 'preview') needsGrant = event.preview.host_access.length > 0;
  } catch (thrown) {
    const where = thrown instanceof PhotonError && thrown.code === 'invalid_argument' ? thrown.where : undefined;
    if (!parts.some(({ service, snapshot }) => where === `service/${service}` && snapshot?.content === 'dump'))
      throw thrown;
  }

  // Unlike a dry run, a refused rollback stores the variables that the operator must see.
  if (needsGrant && confirmed.length === 0) await follow(rollbackStack(context, input), () => undefined);
}

/** Returns the error that says what a restore would do, and asks for a confirmation. */
function unconfirmed(
  { nowMs, tables }: ClusterSnapshot,
  source: Source,
  moves: readonly Move[],
  deployment: number | undefined,
): PhotonError {
  const { parts, record } = source;
  const [oldestAt = ''] = parts.flatMap(({ snapshot }) => snapshot?.at ?? []).sort();
  const time = `${oldestAt}, ${age(Math.max(0, nowMs - Date.parse(oldestAt)))} ago`;
  const [first, second] = parts;
  const name = record.backup_id ?? (first && !second ? `${first.snapshot?.id} of ${slotName(first)}` : undefined);
  const origin =
    name === undefined
      ? `separate backups of its services, as it has no complete one. The oldest is from ${time}`
      : `the backup ${name} from ${time}`;
  const unrestored = unrestoredData(tables, record.stack, moves);
  const isOfOtherDeployment =
    record.deployment !== undefined && record.deployment !== runningDeploymentOf(tables, record.stack).deployment;

  const sentences = [
    `this stops the stack ${record.stack}, and replaces its data with ${origin}; ${describeInstant({ ...record, parts, spread_s: spreadOf(source) })}`,
    'The app loses all later writes; they stay only in copies',
  ];
  if (unrestored.length > 0) sentences.push(`The backup lacks ${unrestored.join(', ')}, which stays as it is`);
  const complete = stackBackupsOf(tables, record.stack).filter(({ isComplete }) => isComplete);
  const newer = parts.filter(({ service, slot, snapshot }) => {
    const [newest] = tables.backups.get(service)?.get(String(slot))?.record.snapshots ?? [];
    const isOfWhole = complete.some((backup) => runOf(backup.record) === newest?.run);
    return tables.services.get(service)?.record.stack === record.stack && newest !== snapshot && !isOfWhole;
  });
  if (newer.length > 0) sentences.push(`There is a newer backup of only ${newer.map(slotName).join(', ')}`);
  const trusted = moves[0]?.restore?.trusted_databases;
  if (trusted) sentences.push(trustWarning(trusted));
  if (deployment !== undefined) sentences.push(`The stack rolls back to deployment ${deployment}`);
  else if (isOfOtherDeployment)
    sentences.push(
      `The current deployment gets the data of deployment ${record.deployment}; to roll back too, add --with-deployment`,
    );
  return new PhotonError('unconfirmed', sentences.join('. '), { next: 'To confirm, add --yes' });
}

/** Lets a restored stack start with its present deployment, which equals that of the backup. */
async function releaseDeployment(context: OpContext, moves: readonly Move[]): Promise<void> {
  for (const { move_id: id, service } of moves)
    await changeRecord(context, 'move', [service, id], (move) => {
      const { held_deployment: _held, ...restore } = move.restore ?? { parts: [] };
      return { ...move, restore };
    });
}
