// env default …: manages the variables that are set once for the cluster, and that stacks inherit.
// Guarantees: deploys one stack after another, and stops at the first failure, so that a wrong value breaks only one.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes } from '#model/core/errors.ts';
import { listed } from '#model/core/phrases.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { deploymentFlags, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { ageOf } from '#cli/output/columns.ts';
import { allowFlag } from '#cli/output/host-access.ts';
import { printResult, printText, progressContext } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { deploy } from './deployment.ts';
import { showingRequestedBuild } from './rebuild.ts';
import { deployFlags, type Flags, type StackHost } from './redeploy.ts';
import { checkName, fromFileFlag, readEnvFile, readValue } from './variable-input.ts';

/** Adds the commands below `env default`. */
export function addDefaultCommands(env: Command, stdin: StackHost['stdin']): void {
  const defaults = env.command('default');
  const deploying = (name: string) => deploymentFlags(defaults.command(name).addOption(allowFlag()));
  defaults.command('list').run((context) => list(context));
  defaults.command('show <name>').run(async (context, name) => {
    printText(context, await context.ops.readDefaults({ names: [name] }), ({ values }) => values[name] ?? '');
  });
  deploying('set')
    .argument('<name>')
    .addOption(fromFileFlag())
    // Commander would print them.
    .allowExcessArguments()
    .run(async (context, name, flags, { args }) => {
      const usage = commandLine('setDefault', { name: 'NAME' });
      checkName(name, args.slice(1), usage);
      return set(context, { [name]: await readValue(context, { name, file: flags.fromFile, stdin, usage }) }, flags);
    });
  deploying('import')
    .argument('<file>')
    .run(async (context, file, flags) => set(context, await readEnvFile(file, stdin), flags));
  defaults.command('unset <name...>').run(async (context, names) => {
    await context.ops.deleteDefaults({ names });
    say(context, `Deleted ${listed(names)} from the defaults of the cluster`);
  });

  deploying('share')
    .argument('<stack>')
    .argument('<name...>')
    .run(async (context, stack, names, flags) => {
      const { is_new: isNew } = await context.ops.shareDefaults({ stack, names });
      say(context, `stack/${stack} ${isNew ? 'did not exist until now, and ' : ''}inherits ${listed(names)}`);
      return deployStacks(context, [stack], flags);
    });
  deploying('unshare')
    .argument('<stack>')
    .argument('<name...>')
    .run(async (context, stack, names, flags) => {
      await context.ops.unshareDefaults({ stack, names });
      say(context, `stack/${stack} no longer inherits ${listed(names)}`);
      say(context, 'Its deployers can read in its history what it has used, so change a value that they must not know');
      return deployStacks(context, [stack], flags);
    });
  deploying('deploy')
    .argument('[stack...]')
    .run(async (context, named, flags) => {
      const stacks = named.length > 0 ? named : (await context.ops.listDefaults()).outdated;
      if (stacks.length === 0) say(context, 'All stacks have their current defaults');
      return deployStacks(context, stacks, flags);
    });
}

function say(context: Context, line: string): void {
  progressContext(context).terminal.out(`${line}\n`);
}

async function list(context: Context): Promise<void> {
  const { clock, ops, terminal } = context;
  printResult(context, await ops.listDefaults(), ({ defaults, outdated }) => {
    const rows = defaults.map(({ name, stacks, updated_at: at, updated_by: author }) => [
      name,
      ageOf(at, clock.now()),
      author,
      stacks.join(',') || '-',
    ]);
    terminal.out(renderTable(['NAME', 'AGE', 'SET BY', 'SHARED WITH'], rows, terminal.colour));
    if (outdated.length > 0) reportOutdated(context, outdated);
  });
}

function reportOutdated({ terminal }: Context, stacks: string[]): void {
  terminal.err(
    `Not yet deployed with the current defaults. To do that: ${commandLine('deployDefaults', { stacks })}\n`,
  );
}

/** Stores defaults, and deploys the stacks that inherit them. Returns the exit code. */
async function set(context: Context, values: Record<string, string>, flags: Flags): Promise<number> {
  const { outdated } = await context.ops.setDefaults({ values });
  say(context, `Stored ${listed(Object.keys(values))} in the defaults of the cluster`);

  const { defaults } = await context.ops.listDefaults();
  const names = defaults.flatMap(({ name, stacks }) =>
    Object.hasOwn(values, name) && stacks.length === 0 ? name : [],
  );
  if (names.length > 0)
    say(context, `To let a stack inherit ${listed(names)}: ${commandLine('shareDefaults', { stack: 'STACK', names })}`);
  return deployStacks(context, outdated, flags);
}

/** Deploys stacks with their current defaults. After a failure, names those that are left. Returns the exit code. */
async function deployStacks(context: Context, stacks: readonly string[], flags: Flags): Promise<number> {
  const left = [...stacks];
  try {
    for (const stack of stacks) {
      if (stacks.length > 1) say(context, `Deploying stack/${stack}`);
      const run = (consent: Consent) => context.ops.deployDefaults({ stack, ...consent });
      const code = await showingRequestedBuild(context, stack, timeoutOf(flags), () =>
        deploy(context, stack, run, deployFlags(flags)),
      );
      if (code !== exitCodes.done) return code;
      left.shift();
    }
    return exitCodes.done;
  } finally {
    if (left.length > 0) reportOutdated(context, left);
  }
}
