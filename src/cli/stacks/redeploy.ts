// stack edit|set-env|unset-env|rollback: changes a stack without the machine that has its files.
// Guarantees: the value of a variable never comes from the arguments, and an edited text that was not deployed stays in
// a file.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { type Command, Option } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { isVariableName } from '#model/stacks/rules.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { visible } from '#platform/terminal.ts';
import { collect, type DeploymentFlags, deploymentFlags, positiveNumber, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { allowFlag, type GrantFlags } from '#cli/output/host-access.ts';
import { printText } from '#cli/output/result.ts';
import { editorOf, runEditor } from '#cli/records/edit.ts';
import { deploy } from './deployment.ts';
import { showingRequestedBuild } from './rebuild.ts';

export interface StackHost {
  env: Environment;
  stdin: () => Promise<Uint8Array>;
}

export type Flags = GrantFlags & DeploymentFlags;

const pruneFlag = () =>
  new Option('--prune', 'delete services of the stack that are not in the compose files').default(false);
export const deployFlags = ({ allowHostAccess, ...flags }: Flags) => ({
  allowHostAccess,
  isUnreviewed: true,
  timeoutMs: timeoutOf(flags),
});

/** Adds these commands below `stack`. */
export function addStackRedeploy(stacks: Command, { env, stdin }: StackHost): void {
  const command = (name: string) => deploymentFlags(stacks.command(name).argument('<stack>').addOption(allowFlag()));
  command('edit')
    .argument('[name]', 'a path from the first compose file, such as .env; by default that compose file')
    .addOption(pruneFlag())
    .run((context, stack, file, flags) => edit(context, { stack, file, prune: flags.prune }, flags, editorOf(env)));
  command('set-env')
    .argument('<name>')
    // Commander would print them.
    .allowExcessArguments()
    .run(async (context, stack, name, flags, { args }) => {
      const usage = `photoncloud-ctl stack set-env ${stack} NAME`;
      const value = await readValue(context, { args, isName: isVariableName(name), name, stdin, usage });
      return setVariable(context, stack, { [name]: value }, flags);
    });
  command('unset-env')
    .argument('<name...>')
    .run((context, stack, names, flags) =>
      setVariable(context, stack, Object.fromEntries(names.map((name) => [name, null])), flags),
    );
  command('rollback')
    .option(
      '--to <number>',
      'a number from stack history; by default it undoes the last change of a service',
      positiveNumber,
    )
    .option(
      '--restore-env <name>',
      'also give this environment variable the value that it had then; may be given more than once',
      collect,
    )
    .addOption(
      new Option('--restore-all-env', 'also restore all environment variables that have changed since').conflicts(
        'restoreEnv',
      ),
    )
    .addOption(pruneFlag())
    .run((context, stack, { prune, restoreAllEnv, restoreEnv, to, ...flags }) =>
      deploy(
        context,
        stack,
        (consent) => context.ops.rollbackStack({ stack, to, prune, restoreEnv, restoreAllEnv, ...consent }),
        deployFlags(flags),
      ),
    );
}

/**
 * Reads the value of a variable from a prompt or stdin. Throws `invalid_argument` if it is empty, or among the two
 * arguments.
 */
export async function readValue(
  { terminal: { ask } }: Context,
  {
    args,
    isName,
    name,
    stdin,
    usage,
  }: { args: readonly string[]; isName: boolean; name: string; usage: string } & Pick<StackHost, 'stdin'>,
): Promise<string> {
  const refusal = (problem: string) =>
    new PhotonError('invalid_argument', problem, { next: `Use: ${usage}, and type or pipe the value` });
  if (args.length > 2 || name.includes('='))
    throw refusal('the value must not be an argument, which other users can see');
  if (!isName) throw refusal('the name of a variable has only letters, digits and underscores');
  const value = ask
    ? await ask(`Value of ${name}: `, true)
    : Buffer.from(await stdin())
        .toString()
        .replace(/\r?\n$/, '');
  // The usual cause is a failed command before a pipe.
  if (value === '') throw refusal('the value is empty');
  return value;
}

function setVariable(
  context: Context,
  stack: string,
  setVariables: Record<string, string | null>,
  flags: Flags,
): Promise<number> {
  const run = (consent: Consent) => context.ops.setStackVariables({ stack, setVariables, ...consent });
  return showingRequestedBuild(context, stack, timeoutOf(flags), () => deploy(context, stack, run, deployFlags(flags)));
}

async function edit(
  context: Context,
  input: { stack: string; file: string | undefined; prune: boolean },
  flags: Flags,
  editor: string,
): Promise<number> {
  const { prune, stack } = input;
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
      const written = yield* context.ops.editStack({ stack, basedOn: number, file, text, prune, ...consent });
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
