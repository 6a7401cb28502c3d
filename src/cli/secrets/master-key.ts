// secret rotate-key, cluster seal and cluster unseal.
// Guarantees: the shares are printed before the cluster uses their key. No share comes from the argument list.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { InputOf } from '#ops/types.ts';
import { sharesNeeded } from '#plan/secrets/master-key-shares.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';

const keyIsLost = [
  '--key-is-lost',
  'continue without the previous key: every secret must be set again',
  false,
] as const;
const keyIsStolen = [
  '--key-is-stolen',
  "also replace the cluster's own keys, for secret encrypt, tls internal and versions",
  false,
] as const;
const afterTheft = `The cluster's own keys are replaced, and passwords of users no longer work. Now set new values, also for backup targets, encrypt your manifests again, and let clients trust only the new: ${commandLine('readInternalRoot')}\n`;
const backupFollows =
  'The controllers write a backup within five minutes. Earlier backups and exports need the previous key.\n';

export function addRotateKeyCommand(secret: Command): void {
  secret
    .command('rotate-key')
    .option('--to-disk', 'after cluster seal: keep the new key on the disks of the controllers', false)
    .option(...keyIsLost)
    .option(...keyIsStolen)
    .run(async (context, options) => {
      const result = await rotate(context, {
        to_disk: options.toDisk,
        is_lost: options.keyIsLost,
        is_stolen: options.keyIsStolen,
      });
      printText(context, result, () => `the master key is now ${result.key_id}\n`);
      context.terminal.err(backupFollows);
    });
}

export function addSealCommands(cluster: Command, stdin: () => Promise<Uint8Array>): void {
  cluster
    .command('seal')
    .option(...keyIsLost)
    .option(...keyIsStolen)
    .run((context, options) => seal(context, options.keyIsLost, options.keyIsStolen));
  cluster.command('unseal').run((context) => unseal(context, stdin));
}

async function rotate(
  context: Context,
  input: InputOf<'rotateKey'>,
): Promise<{ key_id: string; unseals_by_login: boolean }> {
  const result = await follow(context.ops.rotateKey(input), ({ step }) => context.terminal.err(`${visible(step)}\n`));
  if (input.is_stolen) context.terminal.err(afterTheft);
  return result;
}

/** Splits a new master key into shares, prints them, and switches to that key once they are saved. */
async function seal(context: Context, isLost: boolean, isStolen: boolean): Promise<void> {
  const { terminal } = context;
  const result = await context.ops.splitNewKey({ is_lost: isLost });
  terminal.err(
    `The shares, shown only this once. Give each to a different holder: without ${sharesNeeded} of them, all secrets are lost.\n\n`,
  );
  printResult(context, result, ({ shares }) => terminal.out(shares.map((share) => `${visible(share)}\n`).join('')));
  terminal.err('\nKeep previous shares until this command has ended.\n');
  if (terminal.ask && (await terminal.ask('Type yes when the shares are saved: ')).trim() !== 'yes')
    throw new PhotonError('aborted', 'nothing was changed, and these shares are void');
  const rotated = await rotate(context, { shares: result.shares, is_lost: isLost, is_stolen: isStolen });
  const state = rotated.unseals_by_login
    ? 'The master key is stored only encrypted for tang. Each time that all controllers have stopped, log in with single sign-on as an admin, or run'
    : 'The master key is on no disk. Each time that all controllers have stopped';
  terminal.err(`${state}: ${commandLine('unsealKey')}\n${backupFollows}`);
}

/** Asks for shares of the master key until the cluster is unsealed or the input ends, and returns the exit code. */
async function unseal(context: Context, stdin: () => Promise<Uint8Array>): Promise<number> {
  const { terminal } = context;
  let { shares_needed: needed } = await context.ops.unsealKey({ shares: [] });
  while (needed > 0) {
    const text =
      (await terminal.ask?.(`share (${needed} more, or Enter to stop): `, true)) ??
      Buffer.from(await stdin()).toString();
    const shares = text.match(/\S+/g);
    if (!shares) break;
    const result = await context.ops.unsealKey({ shares });
    printWarnings(context, result);
    needed = result.shares_needed;
    if (!terminal.ask) break;
  }
  const text =
    needed === 0 ? 'the cluster is unsealed' : `the cluster is still sealed: it needs ${count(needed, 'more share')}`;
  printResult(context, { shares_needed: needed }, () => terminal.out(`${text}\n`));
  return needed === 0 ? exitCodes.done : exitCodes.failed;
}
