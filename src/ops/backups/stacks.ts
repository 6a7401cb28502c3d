// Requests, verifies and lists the backups of whole stacks.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { StackBackup } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import {
  hasStackBackups,
  runOf,
  spreadOf,
  stackBackupsOf,
  type WholeBackup,
  whyIncomplete,
} from '#plan/backups/stack-backups.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { createBackupRequest, runBackup } from './backups.ts';

/** The backup of a stack, with the snapshots of its parts. */
export interface ListedStackBackup extends Omit<StackBackup, 'parts'> {
  /** `incomplete`: see `problem`. Its other parts can still be restored one by one. */
  state: 'running' | 'complete' | 'incomplete';
  /** The time of its oldest part. */
  at: string;
  /** How long after its first part the last one began. */
  spread_s: number;
  /** The size of all parts. */
  bytes: number;
  /** A verification has restored each part. */
  is_checked: boolean;
  parts: WholeBackup['parts'];
}

/**
 * Lists the backups of a stack, also of a deleted one, or of all stacks, the newest first. Asks no node.
 * @role viewer for stacks
 */
export async function listStackBackups(
  context: OpContext,
  { stack }: { stack?: string | undefined },
): Promise<ListedStackBackup[]> {
  await checkExists(context);
  const { tables } = (await readSnapshot(context)).snapshot;
  const stacks = stack === undefined ? [...tables.stackBackups.keys()].sort() : [idOf('stack', stack)];
  return stacks.flatMap((name) => stackBackupsOf(tables, name).map(listed));
}

function listed(backup: WholeBackup): ListedStackBackup {
  const { at, isComplete, parts, record } = backup;
  const fields = {
    ...record,
    at,
    parts,
    spread_s: spreadOf(backup),
    bytes: parts.reduce((sum, { snapshot }) => sum + (snapshot?.bytes ?? 0), 0),
    is_checked: isComplete && parts.every(({ snapshot }) => snapshot?.readable_at !== undefined),
  };
  if (record.ended_at === undefined) return { ...fields, state: 'running' };
  return isComplete
    ? { ...fields, state: 'complete' }
    : { ...fields, state: 'incomplete', problem: whyIncomplete(backup) };
}

/**
 * Requests the verification of each part of a stack's backup, by default of its newest complete one. Each `request` is
 * the name of an activity. Throws `not_found`.
 * @role deployer for stacks, changes
 */
export async function verifyStackBackup(
  context: OpContext,
  { backup: id, stack }: { stack: string; backup?: string | undefined },
): Promise<{ request: string }[]> {
  const backups = await listStackBackups(context, { stack });
  if (backups.length === 0) await requireTarget(context, `the stack ${stack} has no backups`);

  const backup = backups.find(({ backup_id: found, state }) => state === 'complete' && found === (id ?? found));
  if (!backup)
    throw new PhotonError('not_found', `the stack ${stack} has no complete backup${id === undefined ? '' : ` ${id}`}`, {
      next: advise`To list its backups: ${commandFor('listBackups', { slots: stack })}`,
    });

  const services = await readRecords(context, 'service');
  const own = services.find((service) => service.stack === backup.stack);
  return Promise.all(
    backup.parts.map(({ databases, service, slot, snapshot }) => {
      // A deployer of the stack does not see a shared server.
      const isHidden = databases !== undefined && !services.some(({ name }) => name === service);
      if (!isHidden || !own || !snapshot)
        return runBackup(context, { slots: slotName({ service, slot }), task: 'verify', snapshot: snapshot?.id });

      const part = { server: service, slot: String(slot), snapshot: snapshot.id };
      return createBackupRequest(context, { service: own.name, task: 'verify', ...part });
    }),
  );
}

/**
 * Requests a backup of all volumes and databases of a stack now. `backup` is the name of that activity, `STACK/ID`.
 * With `pause`, it is of one instant, as with the setting `backup.pause`.
 * Throws `not_found`, and `unsupported` until an upgrade of the cluster is finished.
 * @role deployer for stacks, changes
 */
export async function runStackBackup(
  context: OpContext,
  { stack, pause }: { stack: string; pause?: boolean | undefined },
): Promise<{ backup: string }> {
  return { backup: await createStackBackup(context, idOf('stack', stack), 'user', pause) };
}

/** Requests the backup of a stack, and returns it as `STACK/ID`. Throws as `runStackBackup`. */
export async function createStackBackup(
  context: OpContext,
  stack: string,
  trigger: 'user' | 'clone',
  pause = false,
): Promise<string> {
  const { clock, clusterId, random } = context;
  if (!(await readRecords(context, 'service')).some((service) => service.stack === stack))
    throw new PhotonError('not_found', `there is no stack ${stack} with services`, {
      next: advise`To list the stacks: ${commandFor('listStacks')}`,
    });
  if (!hasStackBackups({ meta: await readValid(context, 'cluster', []) }))
    throw new PhotonError(
      'unsupported',
      `could not back up the stack ${stack}: the upgrade of the cluster is not finished`,
      {
        next: advise`Finish it, or back up each service: ${commandFor('runBackup', { slots: 'SERVICE' })}`,
      },
    );
  await requireTarget(context, `could not back up the stack ${stack}`);

  const request = {
    stack,
    backup_id: random.hex(4),
    trigger,
    ...(pause && { pause }),
    created_at: timestamp(clock.now()),
  };
  const record = validated('stack-backup', request);
  const key = keyOf(clusterId, 'stack-backup', stack, record.backup_id);
  await commitWrite(context, { key, value: encodeRecord(record), expect: 0 });
  return runOf(record);
}

/** Throws `not_found`, with this problem and its cause, if the cluster has no backup target. */
async function requireTarget(context: OpContext, problem: string): Promise<void> {
  if ((await readRecords(context, 'backup-target')).length > 0) return;
  throw new PhotonError('not_found', `${problem}: the cluster has no backup target`, {
    next: advise`Add one: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
  });
}
