// Lists the backups of volumes, and requests a backup or a verification.
import { advise, commandFor } from '#model/core/advice.ts';
import { passwordSecret } from '#model/backups/backups.ts';
import { restoreCommand } from '#model/core/commands.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Backup, BackupRequest } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { commitChange } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { parseIds } from '#ops/store/kinds.ts';
import { checkExists, readRecord, readRecords } from '#ops/store/read.ts';
import { completeName } from '#ops/store/short-names.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { agesOf, type BackupAges, backupFindings, mayLackBackups } from '#plan/backups/findings.ts';
import { laterSnapshotsOf, unlistedTargets } from '#plan/backups/inherited.ts';
import { listedIn } from '#plan/backups/damage.ts';
import { repositoryOf, resticLocation } from '#plan/backups/repository.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';

export interface ListedBackups extends Backup, BackupAges {
  /** Failed and overdue attempts, in words. */
  problems: string[];
  /** After a restore of the cluster, until a node has listed each target: a warning that `snapshots` may lack the newest backups. */
  incomplete?: string;
}

/** Parses `SERVICE` or `SERVICE/SLOT`, also with the short name of a service. */
export async function slotsNamed(context: OpContext, text: string): Promise<{ service: string; slot?: string }> {
  const [name = '', slot] = parseIds('backup', text);
  return { service: await completeName(context, { name }), ...(slot !== undefined && { slot }) };
}

/**
 * Lists the backups of volumes. `slots`: `SERVICE` or `SERVICE/SLOT`, also of a deleted service; absent: all. Asks no
 * node. Throws `not_found`.
 * @role viewer for stacks
 */
export async function listBackups(
  context: OpContext,
  { slots }: { slots?: string | undefined },
): Promise<ListedBackups[]> {
  await checkExists(context);
  const selected = slots === undefined ? undefined : await slotsNamed(context, slots);
  const all = await readRecords(context, 'backup');
  const records = all.filter(
    ({ service, slot }) => !selected || (selected.service === service && (selected.slot ?? slot) === slot),
  );
  const meta = await readRecord(context, 'cluster', []);
  if (slots !== undefined && records.length === 0)
    throw mayLackBackups(meta, undefined)
      ? new PhotonError(
          'not_found',
          `the cluster knows no backups of ${slots}, but it was restored, and the target may have some`,
          {
            next: advise`To look for one, and replace nothing: ${restoreCommand(slots, { as: 'NAME' })}. To make one: ${commandFor('runBackup', { slots })}`,
          },
        )
      : new PhotonError('not_found', `there are no backups of ${slots}`, {
          next: advise`To make one: ${commandFor('runBackup', { slots })}`,
        });
  const targets = (await readRecords(context, 'backup-target')).map(({ name }) => name);
  const nowMs = context.clock.now();
  return records.map((record) => {
    const unlisted = mayLackBackups(meta, record) ? unlistedTargets(record, targets) : [];
    const incomplete = `the target ${unlisted.join(' or ')} may have newer backups than these, because the cluster was restored from its backup of ${meta?.restore?.backup_at}. They are added once a node has listed the target, at the latest after the next backup there. Until then, backup restore with --target and without an ID takes the newest one in that target`;
    return {
      ...record,
      snapshots: [...laterSnapshotsOf(record), ...record.snapshots],
      ...agesOf([record]),
      problems: backupFindings(record, nowMs).map(({ message }) => message),
      ...(unlisted.length > 0 && { incomplete }),
    };
  });
}

export interface BackupAccess {
  /** For `restic --repo`. */
  repository: string;
  password: string;
}

/**
 * Returns what restic needs to open a repository, besides the keys of its target. `wal`: that of the slot's archive.
 * `snapshot`: that of this backup; by default, of the newest one. The read is audited. Throws `not_found`.
 * @role operator, secret
 */
export async function readBackupAccess(
  context: SecretsContext,
  input: { slots: string; target?: string | undefined; wal?: boolean | undefined; snapshot?: string | undefined },
): Promise<BackupAccess> {
  const { service, slot = '0' } = await slotsNamed(context, input.slots);
  const { record } = await readValid(context, input.wal ? 'archive' : 'backup', [service, slot]);
  const backup = listedIn(record).find(({ id }) => id === (input.snapshot ?? id));
  if (!backup && input.snapshot !== undefined)
    throw new PhotonError('not_found', `${service}/${slot} has no backup ${input.snapshot}`);
  const repository = backup?.repository ?? record.repository;
  const { tables } = (await readSnapshot(context)).snapshot;
  const targetName =
    input.target ?? backup?.target ?? backupSettingsOf(tables.services.get(service)?.record ?? {}, tables).target?.name;
  const { record: target } = await readValid(context, 'backup-target', [targetName ?? 'default']);
  const { value } = await withSecrets(context, (secrets) => secrets.read(passwordSecret(repository)));
  return { repository: resticLocation(repositoryOf({ repository }, target)), password: value.toString() };
}

export interface BackupRun {
  /** `SERVICE` or `SERVICE/SLOT`. */
  slots: string;
  /** Default: `backup`. */
  task?: BackupRequest['task'] | undefined;
  /** The backup to verify. Default: the newest one. */
  snapshot?: string | undefined;
}

/**
 * Requests a backup or a verification now. `request` is the name of that activity. Throws `not_found` and
 * `invalid_argument`.
 * @role deployer for stacks, changes
 */
export async function runBackup(
  context: OpContext,
  { slots, snapshot, task = 'backup' }: BackupRun,
): Promise<{ request: string }> {
  const selectedSlots = await slotsNamed(context, slots);
  await readValid(context, 'service', [selectedSlots.service]);
  let snapshotFields = {};
  if (snapshot !== undefined) {
    const slotWithSnapshot =
      task === 'verify' &&
      (await listBackups(context, { slots })).find((backup) => backup.snapshots.some(({ id }) => id === snapshot));
    if (!slotWithSnapshot)
      throw new PhotonError('not_found', `${slots} has no backup ${snapshot} to verify`, {
        next: advise`See: ${commandFor('listBackups', { slots })}`,
      });
    snapshotFields = { slot: slotWithSnapshot.slot, snapshot };
  }
  return createBackupRequest(context, { ...selectedSlots, ...snapshotFields, task });
}

/** Stores a request, and returns the name of its activity. */
export async function createBackupRequest(
  context: OpContext,
  fields: Omit<BackupRequest, 'created_at' | 'request_id'>,
): Promise<{ request: string }> {
  const { clock, clusterId, random } = context;
  const record = validated('backup-request', {
    ...fields,
    request_id: random.hex(8),
    created_at: timestamp(clock.now()),
  });
  const key = keyOf(clusterId, 'backup-request', record.service, record.request_id);
  const outcome = await commitChange(context, { key, value: encodeRecord(record), expect: 0 }, undefined);
  if (outcome.status === 'failed') throw outcome.error;
  return { request: `${record.service}/${record.request_id}` };
}
