// stack edit: changes a stack without the machine that has its files.
// Guarantees: an edited text that was not deployed stays in a file.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { visible } from '#platform/terminal.ts';
import { type DeploymentFlags, deploymentFlags, noBackupFlag, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { allowFlag, type GrantFlags } from '#cli/output/host-access.ts';
import { printText } from '#cli/output/result.ts';
import { editorOf, runEditor } from '#cli/records/edit.ts';
import { deploy } from './deployment.ts';

export interface StackHost {
  env: Environment;
  stdin: () => Promise<Uint8Array>;
}

export type Flags = GrantFlags & DeploymentFlags;

export const deployFlags = ({ allowHostAccess, ...flags }: Flags) => ({
  allowHostAccess,
  isUnreviewed: true,
  timeoutMs: timeoutOf(flags),
});

/** Adds `edit` below `stack`. */
export function addStackEdit(stacks: Command, env: Environment): void {
  deploymentFlags(stacks.command('edit <stack>').addOption(allowFlag()))
    .argument('[name]', 'a path from the first compose file, such as .env; by default that compose file')
    .option('--prune', 'delete services of the stack that are not in the compose files', false)
    .option('--rehearse', 'deploy to a clone with the real data first, and continue only if that is verified', false)
    .addOption(noBackupFlag())
    .run((context, stack, file, flags) => {
      const { backup, prune, rehearse } = flags;
      return edit(context, { stack, file, prune, rehearse, noBackup: !backup }, flags, editorOf(env));
    });
}

/** Opens a file of a stack in the user's editor, and deploys it. An edit that was not deployed is kept on disk. */
async function edit(
  context: Context,
  input: { stack: string; file: string | undefined; prune: boolean; rehearse: boolean; noBackup: boolean },
  flags: Flags,
  editor: string,
): Promise<number> {
  const { stack } = input;
  const { terminal } = context;
  const { file, files, number, text: before } = await context.ops.readStackFile({ stack, file: input.file });
  if (before === undefined) terminal.err(`${visible(`${file} is a new file; the stack has ${files.join(', ')}`)}\n`);
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-edit-'));
  // A deployer chooses the name.
  const path = join(dir, basename(file).replace(/^\.{0,2}$/, 'file'));
  const readText = (): Promise<string> => readFile(path, 'utf8');
  await writeFile(path, before ?? '', { mode: 0o600 });
  let isDeployed = false;
  try {
    await runEditor(editor, path);
    const text = await readText();
    if (text === (before ?? '')) {
      printText(context, [], () => `${visible(file)} unchanged\n`);
      return exitCodes.done;
    }
    const run = async function* (consent: Consent) {
      const written = yield* context.ops.editStack({ ...input, basedOn: number, file, text, ...consent });
      isDeployed = true;
      return written;
    };
    return await deploy(context, stack, run, deployFlags(flags));
  } finally {
    if (isDeployed || (await readText().catch(() => before ?? '')) === (before ?? ''))
      await rm(dir, { recursive: true });
    else terminal.err(`the edited text is kept in ${visible(path)}\n`);
  }
}
