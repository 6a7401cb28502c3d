// Adds, lists, tests and removes the targets of backups. No operation returns their keys, or deletes a backup.
import { type TargetKeys, targetSecret } from '#model/backups/backups.ts';
import { count } from '#model/core/count.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupStorage } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { Trial } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { deleteWithSecret, readValid, validated, writeNamed } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, readRecord, readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { minRetentionDaysOf } from '#plan/backups/retention.ts';
import { backupSettingsOf, whyReadOnly } from '#plan/backups/settings.ts';
import { sourcesOf } from '#plan/backups/slot-data.ts';
import { locationOf, parseTargetKeys, type NewStorage, storageOf } from '#plan/backups/targets.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

export interface NewBackupTarget extends NewStorage {
  name: string;
  /** Default: that of the target which it replaces, else 7. */
  minRetentionDays?: number | undefined;
  /** The caller confirms that a new location has the backups of the previous one. */
  force?: boolean;
  /** The target has this location already, and keeps its keys. */
  keepKeys?: boolean;
  /** Saves the target without testing it first. */
  skipTest?: boolean;
}

export interface ListedBackupTarget extends BackupStorage {
  name: string;
  /** For services that name no target. */
  is_default: boolean;
  min_retention_days: number;
  /** The number of backups in it. */
  backups: number;
  /** Those whose schedule uses it. */
  services: string[];
}

export interface AddedBackupTarget {
  name: string;
  /** The data that `backup exclude` keeps out of backups, perhaps only because there was no target. */
  excluded: string[];
  /** Absent with `skipTest`, if neither its storage nor its keys have changed, and if no node could check a directory. */
  tested?: TestedBackupTarget;
}

/**
 * Adds a target for backups. Replaces the location and the keys of a target of the same name. An S3 or SFTP target must
 * pass its test first, and a directory must exist on a node. Throws `invalid_argument`, as `testBackupTarget`, and
 * without `force` `conflict` if the previous location has backups.
 * @role operator, changes, secret
 */
export async function addBackupTarget(
  context: SecretsContext & AgentsContext,
  input: NewBackupTarget,
): Promise<AddedBackupTarget> {
  const { location, type } = locationOf(input.location);
  const needsTest = type === 'directory' && !input.skipTest && !input.keepKeys;
  const tested = needsTest ? await testNewDirectory(context, input.name, location) : undefined;
  return { ...(await saveBackupTarget(context, input)), ...(tested && { tested }) };
}

/** Saves a target as `addBackupTarget` does, but asks no node about a directory. */
export async function saveBackupTarget(context: SecretsContext, input: NewBackupTarget): Promise<AddedBackupTarget> {
  const { minRetentionDays: days, name } = input;
  const existing = await readRecord(context, 'backup-target', [idOf('backup-target', name)]);
  const storage = storageOf(input, existing?.storage);
  const keys: TargetKeys | undefined = input.keepKeys ? undefined : parseTargetKeys(storage.type, input);
  const record = validated('backup-target', {
    name,
    storage,
    ...(days !== undefined && { min_retention_days: days }),
    created_at: timestamp(context.clock.now()),
  });
  await checkExists(context);
  const { exclude: excluded = [] } = (await readValid(context, 'cluster', [])).record.backup ?? {};
  const previous = existing ?? record;
  if (!keys && (!existing || previous.storage.location !== storage.location))
    throw new PhotonError('invalid_argument', 'a new location needs its keys', {
      where: `backup-target/${name}`,
      next: 'Leave out --keep-keys',
    });
  if (!input.force && previous.storage.location !== storage.location)
    await refuseToLeaveBackups(context, name, previous.storage);
  // Test before saving: even a new target at once gets the backups that went to a directory, and old keys are lost.
  const needsTest = isRemote(record) && !input.skipTest && (keys !== undefined || !sameJson(previous.storage, storage));
  const tested = needsTest ? await testRemote(context, name, { target: record, keys }) : undefined;
  if (keys)
    await withSecrets(context, (secrets) =>
      secrets.put({ ...targetSecret(name), value: Buffer.from(JSON.stringify(keys)) }),
    );
  await writeNamed(
    context,
    'backup-target',
    name,
    encodeRecord({ ...previous, ...record, created_at: previous.created_at }),
  );
  return { name, excluded, ...(tested && { tested }) };
}

/**
 * Throws `conflict` if the target has backups: the lists would show them as checked, and no restore would find them.
 */
async function refuseToLeaveBackups(context: OpContext, name: string, { location }: BackupStorage): Promise<void> {
  const { backups = 0 } = (await listBackupTargets(context)).find((target) => target.name === name) ?? {};
  if (backups > 0)
    throw new PhotonError(
      'conflict',
      `has ${count(backups, 'backup')} at ${location}, which a restore would no longer find`,
      {
        where: `backup-target/${name}`,
        next: 'Add the new location under another name. If it has a copy of these backups, use --force',
      },
    );
}

/** A target that has passed a test. */
export interface TestedBackupTarget {
  name: string;
  /** What the test has shown. */
  message: string;
  warnings: string[];
}

/**
 * Tests a target for backups: a controller writes, reads and deletes a file there, or each node looks for its
 * directory. Throws `not_found`, `conflict` in a drill, and `api_unreachable` if the test fails.
 * @role operator
 */
export async function testBackupTarget(
  context: SecretsContext & AgentsContext,
  input: { name: string },
): Promise<TestedBackupTarget> {
  const name = idOf('backup-target', input.name);
  const { record } = await readValid(context, 'backup-target', [name]);
  return isRemote(record) ? testRemote(context, name) : testDirectory(context, name, record.storage.location);
}

/**
 * Lets a controller write and read a file at a backup target. Throws if that fails, or if the cluster may not write
 * backups. `trial`: settings to test in place of the stored ones.
 */
async function testRemote(context: SecretsContext, name: string, trial?: Trial): Promise<TestedBackupTarget> {
  const failure = (code: 'conflict' | 'api_unreachable', why: string): PhotonError =>
    trial
      ? new PhotonError(code, `nothing was saved, because its test has failed: ${why}`, {
          where: `backup-target/${name}`,
        })
      : new PhotonError(code, why);
  const refusal = whyReadOnly((await readValid(context, 'cluster', [])).record);
  if (refusal !== undefined) throw failure('conflict', refusal);
  const { problem, warning } = await withSecrets(context, (secrets) => secrets.test(targetSecret(name), trial));
  if (problem !== undefined) throw failure('api_unreachable', problem);
  return {
    name,
    message: 'a controller has written a file there, and read it again',
    warnings: warning === undefined ? [] : [warning],
  };
}

/** Which nodes have the directory of a backup target. */
interface DirectorySearch {
  having: string[];
  lacking: string[];
  /** For each other node, why it could not be asked. */
  unknown: string[];
}

const directoryAdvice =
  "Create or mount the directory there as root, or correct the path. A node's policy can also hide it from this test";

/** Asks each node whether it has a directory. Only the driver for containers can search for one. */
async function findDirectory(context: AgentsContext, path: string): Promise<DirectorySearch> {
  const search: DirectorySearch = { having: [], lacking: [], unknown: [] };
  const nodes: string[] = [];
  for (const { drivers, node_id: id } of await readRecords(context, 'node'))
    if (!drivers || drivers.some((driver) => abilitiesOf({ driver }).isContainer)) nodes.push(id);
    else search.unknown.push(`could not ask node/${id}: it runs no containers`);
  if (nodes.length === 0) return search;

  const query = { sources: [path], projects: [], directory: path };
  const { answers, errors } = await withAgents(context, (agents) =>
    askEachNode(context, nodes, { limitMs: 15_000, atOnce: 32 }, (id, signal) => agents.findData(id, query, signal)),
  );
  for (const id of nodes) {
    const found = answers.get(id);
    if (!found) search.unknown.push(`could not ask node/${id}: ${errors.get(id)?.message}`);
    else if (found.some((data) => data.source === path && !data.is_unreadable)) search.having.push(id);
    else search.lacking.push(id);
  }
  return search;
}

/** Tests a saved directory. Throws `api_unreachable` unless some node has it, and no node that responds lacks it. */
async function testDirectory(context: AgentsContext, name: string, path: string): Promise<TestedBackupTarget> {
  const search = await findDirectory(context, path);
  if (search.lacking.length > 0)
    throw new PhotonError('api_unreachable', missingOn(path, search), { next: directoryAdvice });
  if (search.having.length === 0)
    throw new PhotonError('api_unreachable', search.unknown[0] ?? 'the cluster has no node');
  return foundDirectory(name, path, search);
}

/**
 * Tests a directory before it is saved; undefined if no node responds. Throws `invalid_argument` if all nodes that
 * respond lack it, as after a typo. Otherwise a node that lacks it is a warning, because it may have no data.
 */
async function testNewDirectory(
  context: AgentsContext,
  name: string,
  path: string,
): Promise<TestedBackupTarget | undefined> {
  const search = await findDirectory(context, path);
  if (search.having.length > 0) return foundDirectory(name, path, search);
  if (search.lacking.length === 0) return undefined;

  const causes = [missingOn(path, search), ...search.unknown];
  throw new PhotonError('invalid_argument', `nothing was saved: ${causes.join('; ')}`, {
    where: `backup-target/${name}`,
    next: `${directoryAdvice}. To save it anyway, use the command line with --skip-test`,
  });
}

function missingOn(path: string, { lacking }: DirectorySearch): string {
  return `could not find ${path} on ${lacking.join(', ')}`;
}

function foundDirectory(name: string, path: string, search: DirectorySearch): TestedBackupTarget {
  const warnings = [...search.unknown];
  if (search.lacking.length > 0) warnings.push(`${missingOn(path, search)}; backups fail there until you create it`);
  return {
    name,
    message: `${path} exists on ${count(search.having.length, 'node')}; only a backup shows that it is writable`,
    warnings,
  };
}

/** Lists the targets for backups. @role viewer for stacks */
export async function listBackupTargets(context: OpContext): Promise<ListedBackupTarget[]> {
  await checkExists(context);
  return targetsIn((await readSnapshot(context)).snapshot.tables);
}

/** Lists the backup targets, each with its number of backups and the services that are scheduled to use it. */
function targetsIn(tables: ClusterTables): ListedBackupTarget[] {
  const snapshots = [...tables.backups.values()].flatMap((row) =>
    [...row.values()].flatMap(({ record }) => record.snapshots),
  );
  const scheduled = [...tables.services].flatMap(([name, { record }]) => {
    const { schedule, target } = backupSettingsOf(record, tables);
    const hasData = [...(tables.volumes.get(name)?.values() ?? [])].some(
      ({ record: volume }) => sourcesOf(tables, { service: record, volume }).length > 0,
    );
    return schedule && hasData ? [{ name, target: target?.name }] : [];
  });
  return [...tables.backupTargets].map(([name, { record }]) => ({
    name,
    ...record.storage,
    is_default: backupSettingsOf({}, tables).target?.name === name,
    min_retention_days: minRetentionDaysOf(record),
    backups: snapshots.filter(({ target }) => target === name).length,
    services: scheduled.filter(({ target }) => target === name).map((service) => service.name),
  }));
}

/**
 * Removes a target for backups. Deletes its keys too. Throws `not_found`, and without `force` `conflict` if it has
 * backups or users.
 * @role operator, changes
 */
export async function removeBackupTarget(
  context: SecretsContext,
  input: { name: string; force?: boolean },
): Promise<{ name: string }> {
  const name = idOf('backup-target', input.name);
  const { backups = 0, services = [] } =
    (await listBackupTargets(context)).find((target) => target.name === name) ?? {};
  if (!input.force && backups + services.length > 0)
    throw new PhotonError(
      'conflict',
      `has ${count(backups, 'backup')}${services.length > 0 ? `, and is in use by ${services.join(', ')}` : ''}`,
      {
        where: `backup-target/${name}`,
        next: 'The files stay, but a restore needs the target. To remove it anyway, use --force',
      },
    );
  await deleteWithSecret(context, 'backup-target', name, targetSecret(name));
  return { name };
}
