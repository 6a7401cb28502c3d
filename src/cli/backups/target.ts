// backup target add|list|test|delete: manages the places for backups. Keys never come from arguments.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { locationOf, type NewStorage } from '#plan/backups/targets.ts';
import { idArgument, wholeNumber } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printTable, printText, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';

const coverage = [
  'By default, the controller schedules a backup of named volumes, and of directories such as ./data, daily at 00:00 UTC; backup.schedule changes that.',
  'It schedules none for other bind mounts, network file systems and volumes of jobs.',
  `To see the last backup of each volume: ${commandLine('listVolumes')}`,
  `To see the schedule of a volume, or why it has none: ${commandLine('showVolume', { name: 'NAME' })}`,
  `To see backups that fail: ${commandLine('clusterStatus')}`,
].join('\n');
const staysOnNode =
  '\nUnless all nodes mount this directory, backups stay on the node that made them, even if the data moves.\nA directory is no protection against an intruder: root on a node can delete its backups. Use S3 or SFTP for that.';
const forRecovery = `
The oldest S3 or SFTP target also gets the backup of the cluster's configuration. To check that: ${commandLine('diagnoseCluster', { topics: ['store'] })}
To recover from the loss of the first machine, keep outside of the cluster: this location, its keys, and the recovery key that install has printed.
If you do not have the recovery key, create a new one now: ${commandLine('replaceRecoveryKey')}`;

export function addTargetCommands(parent: Command, stdin: () => Promise<Uint8Array>): void {
  const group = parent.command('target');
  group
    .command('add')
    .argument('<name>')
    .argument('<location>', 'https://HOST/BUCKET for S3, sftp://USER@HOST/PATH, or a directory of each node')
    .option('--region <region>', 'region of the bucket; "" removes it from an existing target')
    .option('--host-key <key>', 'public key of the SFTP server, such as "ssh-ed25519 AAAA…"')
    .option(
      '--min-retention <days>',
      'keep the first backup of so many days, whatever a service says; 7 for a new target',
      wholeNumber,
    )
    .option('--force', 'change the location even if the target has backups; copy them first', false)
    .option('--keep-keys', 'change the options of a target, and read no keys', false)
    .option(
      '--skip-test',
      'save the target even if a controller cannot write there, or no node has the directory',
      false,
    )
    .run(async (context, name, location, { force, hostKey, keepKeys, minRetention, region, skipTest }) => {
      const newStorage = { location, hostKey, region };
      const keys = keepKeys
        ? { keepKeys }
        : await readKeys(context, newStorage, async () => new TextDecoder().decode(await stdin()));
      const added = await context.ops.addBackupTarget({
        name,
        force,
        skipTest,
        minRetentionDays: minRetention,
        ...newStorage,
        ...keys,
      });
      const note = locationOf(location).type === 'directory' ? staysOnNode : forRecovery;
      if (added.excluded.length > 0)
        context.terminal.err(
          `warning: still excluded from backups: ${visible(added.excluded.join(', '))}. To change that: ${commandLine('includeInBackups', { name: 'NAME' })}\n`,
        );
      if (added.tested) printWarnings(context, added.tested);
      const saved = added.tested
        ? 'tested and saved'
        : `saved, but not tested. To test it: ${commandLine('testBackupTarget', { name: added.name })}`;
      printText(context, added, () => `backup-target/${added.name} ${saved}\n${coverage}${note}\n`);
    });
  group.command('list').run((context) => list(context));
  group
    .command('test')
    .addArgument(idArgument('backup-target', '<name>'))
    .run(async (context, name) => {
      const tested = await context.ops.testBackupTarget({ name });
      printWarnings(context, tested);
      printText(context, tested, ({ message }) => `backup-target/${tested.name}: ${visible(message)}\n`);
    });
  group
    .command('delete')
    .addArgument(idArgument('backup-target', '<name>'))
    .option('--force', 'even if it has backups, or services use it', false)
    .run((context, name, { force }) => remove(context, name, force));
}

/**
 * Returns the keys of a backup target: for S3 from a prompt or else from `input`, for SFTP only from `input` without a
 * terminal. Returns none for a directory, or for incomplete input. Throws `invalid_argument` for a wrong location.
 */
export async function readKeys(
  { terminal: { ask } }: Pick<Context, 'terminal'>,
  newStorage: NewStorage,
  input: () => Promise<string>,
): Promise<Partial<NewStorage>> {
  const { type } = locationOf(newStorage.location);
  if (type === 'directory') return {};
  // A terminal would show the lines of a key.
  if (type === 'sftp') return { privateKey: ask ? undefined : await input() };
  const lines = ask
    ? [await ask('Access key id: ', true), await ask('Secret key: ', true)]
    : (await input()).trim().split(/\s+/);
  return lines.length === 2 && lines.every(Boolean) ? { accessKeyId: lines[0], secretAccessKey: lines[1] } : {};
}

async function remove(context: Context, name: string, force: boolean): Promise<void> {
  printText(
    context,
    await context.ops.removeBackupTarget({ name, force }),
    (removed) => `backup-target/${removed.name} removed\n`,
  );
}

async function list(context: Context): Promise<void> {
  const header = ['NAME', 'TYPE', 'LOCATION', 'DEFAULT', 'MIN RETENTION', 'BACKUPS', 'SERVICES'];
  printTable(context, await context.ops.listBackupTargets(), header, (target) => {
    const { backups, is_default: isDefault, location, min_retention_days: days, name, services, type } = target;
    return [name, type, location, isDefault ? 'yes' : 'no', `${days}d`, String(backups), services.join(',')];
  });
}
