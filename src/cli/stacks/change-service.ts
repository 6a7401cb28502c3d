// domain add|delete|check: changes one service so that later deployments of its stack keep the change.
import type { Command } from '@commander-js/extra-typings';
import { deploymentFlags, positiveNumber } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag } from '#cli/output/host-access.ts';
import { printText } from '#cli/output/result.ts';
import { deploy } from './deployment.ts';
import { deployFlags, type Flags } from './redeploy.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { ChangeInput } from '#ops/stacks/change-service.ts';

/** Changes a service, which may have its short name, and waits for its rollout. Returns the exit code. */
export async function changeServiceFrom(context: Context, input: ChangeInput, flags: Flags): Promise<number> {
  const service = await context.ops.completeName({ name: input.service });
  return deploy(
    context,
    undefined,
    (consent) => context.ops.changeService({ ...input, service, ...consent }),
    deployFlags(flags),
  );
}

/** Returns the host name below the base domain for a service, which may have its short name. */
async function suggestedHost({ ops }: Context, name: string): Promise<string> {
  const service = await ops.completeName({ name });
  return (await ops.suggestDomain({ service })).host;
}

const command = (group: Command, name: string) =>
  deploymentFlags(group.command(name).argument('<service>').addOption(allowFlag()));

/** Adds these commands below `domain`. */
export function addDomainCommands(domain: Command): void {
  command(domain, 'add')
    .argument('[host]')
    .option(
      '--port <port>',
      'the port of the app (default: that of its other domains, or its only one)',
      positiveNumber,
    )
    .run(async (context, service, hostArgument, { port, ...flags }) => {
      const host = hostArgument?.toLowerCase() ?? (await suggestedHost(context, service));
      const code = await changeServiceFrom(context, { service, domains: { [host]: { port } } }, flags);
      if (code === exitCodes.done) context.terminal.err(`${(await context.ops.checkDomain({ host })).message}\n`);
      return code;
    });
  command(domain, 'delete')
    .argument('<host>')
    .run((context, service, host, flags) =>
      changeServiceFrom(context, { service, domains: { [host.toLowerCase()]: null } }, flags),
    );
  domain.command('check <host>').run(async (context, host) => {
    const check = await context.ops.checkDomain({ host: host.toLowerCase() });
    printText(context, check, ({ message }) => `${message}\n`);
    return check.state === 'cluster' ? exitCodes.done : exitCodes.failed;
  });
}
