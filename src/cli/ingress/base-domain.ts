// domain base set|show|unset: manages the domain below which apps get their host names.
import type { Command } from '@commander-js/extra-typings';
import { printText } from '#cli/output/result.ts';

/** Adds these commands below `domain`. */
export function addBaseDomainCommands(domainGroup: Command): void {
  const group = domainGroup.command('base');
  group.command('set <domain>').run(async (context, argument) => {
    const domain = argument.toLowerCase();
    const result = await context.ops.setBaseDomain({ domain });
    printText(context, result, () => `new web apps get NAME.${domain}\n`);
    context.terminal.err(`${(await context.ops.checkDomain({ host: `*.${domain}` })).message}\n`);
  });
  group.command('show').run(async (context) => {
    printText(context, await context.ops.showBaseDomain(), ({ domain }) => (domain === undefined ? '' : `${domain}\n`));
  });
  group.command('unset').run(async (context) => {
    const result = await context.ops.unsetBaseDomain();
    printText(context, result, () => 'the cluster has no base domain; existing apps keep their domains\n');
  });
}
