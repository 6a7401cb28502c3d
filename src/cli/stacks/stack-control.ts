// stack stop|start: the verbs of Docker Compose for a stack, for some of its services, or for `service/NAME`.
import type { Command } from '@commander-js/extra-typings';
import { idOf } from '#ops/store/kinds.ts';
import { waitFlag } from '#cli/core/command.ts';
import { needsStack } from '#cli/core/service-or-stack.ts';
import { followStack } from '#cli/output/stack.ts';
import { finishChanges } from '#cli/apps/finish-changes.ts';

const verbs = [
  ['stop', 'stopStack', 'stopService', 'stopping', 'is stopped already'],
  ['start', 'startStack', 'startService', 'starting', 'is not stopped'],
] as const;

/** Adds these commands below `stack`. */
export function addStackControl(stacks: Command): void {
  for (const [name, forStack, forService, done, already] of verbs)
    stacks
      .command(`${name} <stack> [service...]`)
      .addOption(waitFlag())
      .run(async (context, stack, services, { wait }) => {
        const { ops, terminal } = context;
        const service = idOf('service', stack);
        const isService = service !== stack;
        if (isService && services.length > 0) throw needsStack('a list of services', service);

        const changing = isService ? ops[forService]({ service }) : ops[forStack]({ stack, services });
        const results = await followStack(terminal, changing);
        return finishChanges(context, results, ({ changed }) => (changed ? done : already), wait);
      });
}
