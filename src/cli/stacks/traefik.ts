// domain import-traefik: turns the labels for Traefik of a stack into routes.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { deploymentFlags, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, confirm } from '#cli/output/host-access.ts';
import { progressContext } from '#cli/output/result.ts';
import { printStackEvent } from '#cli/output/stack.ts';
import { follow } from '#ops/core/stream.ts';
import { deploy } from './deployment.ts';
import { deployFlags } from './redeploy.ts';

type WaitFlags = Parameters<typeof deploy>[3];

/** Adds the command below `domain`. */
export function addTraefikCommand(domain: Command): void {
  deploymentFlags(domain.command('import-traefik <stack>').addOption(yesFlag()).addOption(allowFlag()))
    .option('--off', 'remove these routes, and stop offering them', false)
    .run(async (context, stack, { off, yes, ...flags }) => {
      if (off || yes)
        return deploy(
          context,
          stack,
          (consent) => context.ops.setTraefikRoutes({ stack, off, ...consent }),
          deployFlags(flags),
        );

      const code = await askAndImport(context, stack, deployFlags(flags));
      if (code !== undefined) return code;
      throw new PhotonError('unconfirmed', 'nothing was changed', { next: 'To publish these routes, add --yes' });
    });
}

/** After a deployment at a terminal, asks whether the labels that nothing reads become routes. Returns the exit code. */
export async function offerTraefikRoutes(context: Context, stack: string, timeoutMs: number): Promise<number> {
  if (!context.terminal.ask || (await readStack(context, stack))?.traefik_routes !== 'offered') return exitCodes.done;
  const flags = { allowHostAccess: false, isUnreviewed: true, timeoutMs };
  return (await askAndImport(context, stack, flags)) ?? exitCodes.done;
}

async function readStack({ ops }: Context, stack: string): Promise<Partial<Stack> | undefined> {
  const found = (await ops.listRecords({ kind: 'stack' })).find(({ id }) => id === stack);
  return found?.valid ? found.record : undefined;
}

/** Shows the routes, and deploys them if the user agrees. Returns the exit code; undefined without that agreement. */
async function askAndImport(context: Context, stack: string, flags: WaitFlags): Promise<number | undefined> {
  const { terminal } = progressContext(context);
  // The answer holds only for the files that the user has seen.
  const input = { stack, basedOn: (await readStack(context, stack))?.deployment };
  await follow(context.ops.setTraefikRoutes({ ...input, dryRun: true }), (event) => {
    if (event.type === 'note' || event.type === 'warning') printStackEvent(terminal, event);
  });
  if (!(await confirm(terminal, 'Publish these routes?'))) return undefined;

  return deploy(context, stack, (consent) => context.ops.setTraefikRoutes({ ...input, ...consent }), flags);
}
