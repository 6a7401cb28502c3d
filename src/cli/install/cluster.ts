// Command line definitions of `cluster`. Its commands load on demand.
import { isIPv4 } from 'node:net';
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes } from '#model/core/errors.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { addSealCommands } from '#cli/secrets/master-key.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult, printText } from '#cli/output/result.ts';
import type { CaPlace } from '#install/backup/backup.ts';
import type { Reconnected } from '#install/recovery/reconnect-cluster.ts';
import type { RestoreStep } from '#plan/install/recovery/steps.ts';
import type { DirectContext } from '#cli/core/context.ts';

const sshUser = ['--ssh-user <user>', 'user for SSH on nodes that `node add` did not add from here'] as const;

export function addClusterCommands(cluster: Command, env: Environment, stdin: () => Promise<Uint8Array>): void {
  const withCa = (name: string) =>
    cluster
      .command(name)
      .option('--ca-dir <dir>', "use this CA directory (default: that on the controllers' machines, as root)")
      .option(...sshUser);
  const placeOf = async (options: { caDir?: string; passphraseFile?: string; sshUser?: string }): Promise<CaPlace> => ({
    ...options,
    env,
    ca:
      options.caDir === undefined
        ? undefined
        : { dir: options.caDir, passphrase: await readPassphrase(env, options.passphraseFile) },
  });
  withCa('backup')
    .argument('[file]', 'the file to write; by default CLUSTER-TIME.age')
    .option('--target <name>', 'also save it in this target for backups')
    .option(
      '--passphrase-file <file>',
      'with --ca-dir: file with the passphrase of the CA keys (PHOTONCLOUD_CA_PASSPHRASE)',
    )
    .runDirect(async (context, file, options) => {
      const { backUp } = await import('#install/backup/backup.ts');
      const written = await backUp(context, { file, target: options.target }, await placeOf(options));
      printResult(context, written, ({ file: name, read_command: command, target }) => {
        context.terminal.out(`wrote ${name}: the store and the keys, encrypted for the recovery key\n`);
        if (command !== undefined)
          context.terminal.out(
            `saved it in the target ${target}. To read it without the cluster: ${command} >${name}\n`,
          );
      });
    });
  withCa('recovery-key').runDirect(async (context, options) => {
    const { recoveryKeyText } = await import('#install/backup/backup-file.ts');
    await (await import('#install/backup/backup.ts')).replaceRecoveryKey(context, await placeOf(options), (key) =>
      printText(context, key, () => recoveryKeyText(key.recovery_key)),
    );
    context.terminal.err(
      'The controllers write a backup for this key within five minutes. Earlier backups need the previous key.\n',
    );
  });
  cluster.command('check-recovery-key').run(async (context) => {
    const { readRecoveryKey } = await import('#install/backup/backup-file.ts');
    const text = (await context.terminal.ask?.('recovery key: ', true)) ?? Buffer.from(await stdin()).toString();
    const { keys } = await readRecoveryKey(text, 'Type or paste it, or give it on standard input');
    const result = await context.ops.checkRecoveryKey({ recipient: keys.recipient });
    printText(context, result, () => 'this is the current recovery key\n');
  });
  addSealCommands(cluster, stdin);
  addRestoreCommands(cluster, env);
}

function addRestoreCommands(cluster: Command, env: Environment): void {
  cluster
    .command('reconnect')
    .argument('[hosts...]', '[USER@]HOST of machines that have joined after the backup')
    .option('--ip <address>', 'new address of the first machine (default: the configured one)', ipAddress)
    .option(...sshUser)
    .runDirect(async (context, hosts, options) => {
      const { reconnect } = await import('#install/recovery/reconnect-cluster.ts');
      return printReconnected(context, await reconnect(context, hosts, { ...options, env }));
    });
  cluster.command('confirm-restore').run(async (context) => {
    const result = await context.ops.confirmRestore();
    const text = result.changed ? 'the cluster continues with the restored state' : 'the restore is confirmed already';
    printText(context, result, () => `${text}\n${stepsText(result.steps)}`);
  });
}

function ipAddress(text: string): string {
  if (isIPv4(text)) return text;
  throw new InvalidArgumentError('Expected an IPv4 address.');
}

/**
 * Prints which nodes use the first machine's new address, and the next steps. After a restore, also prints whether the
 * cluster stays frozen, and why. Returns a failure if a node could not be reconnected.
 */
function printReconnected(context: DirectContext, { ip, isRestore, result, stepOnNode }: Reconnected): number {
  const { err, out } = context.terminal;
  // Before the steps, which a user must not begin yet.
  if (result.failed.length > 0) err(failedText(result.failed, stepOnNode));
  printResult(context, result, ({ frozen, nodes, risks, steps }) => {
    out(nodes.map((id) => `node/${id} uses ${ip}\n`).join(''));
    if (isRestore)
      out(frozen ? frozenText(risks) : 'The nodes run only what the backup knows: the cluster continues.\n');
    out(stepsText(steps, result.failed.length > 0 ? 'Only if those nodes stay unreachable, continue' : 'Next'));
  });
  return result.failed.length === 0 ? exitCodes.done : exitCodes.failed;
}

function failedText(failed: readonly string[], stepOnNode: string): string {
  const deletions = failed.flatMap((name) =>
    name.startsWith('node/') ? `  ${commandLine('deleteNode', { node: name.slice(5), force: true })}\n` : [],
  );
  return [
    `\nCould not reconnect ${failed.join(', ')}. Fix that first, and run the same command again.\n`,
    deletions.length > 0 ? `If a machine no longer exists, delete its node:\n${deletions.join('')}` : '',
    `Without SSH access from here, as behind NAT, run this as root on the node. If SSH still fails, continue without its check:\n  ${stepOnNode}\n\n`,
  ].join('');
}

const frozenText = (risks: readonly string[]): string => `
The cluster stays frozen, and its apps continue:
${risks.map((risk) => `  ${risk}\n`).join('')}`;

function stepsText(steps: readonly RestoreStep[], heading = 'Next'): string {
  const lines = steps.flatMap(({ commands, text }, at) => [
    `  ${at + 1}. ${text}:\n`,
    ...commands.map((command) => `       ${command}\n`),
  ]);
  return steps.length === 0 ? '' : `\n${heading}:\n${lines.join('')}`;
}
