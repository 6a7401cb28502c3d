// stack stop|start: the verbs of Docker Compose for a stack, or for some of its services.
import type { Command } from '@commander-js/extra-typings';
import { waitFlag } from '#cli/core/command.ts';
import { followStack } from '#cli/output/stack.ts';
import { finishChanges } from '#cli/apps/finish-changes.ts';

const verbs = [
  ['stop', 'stopStack', 'stopping', 'is stopped already'],
  ['start', 'startStack', 'starting', 'is not stopped'],
] as const;

/** Adds these commands below `stack`. */
export function addStackControl(stacks: Command): void {
  for (const [name, operation, done, already] of verbs)
    stacks
      .command(`${name} <stack> [service...]`)
      .addOption(waitFlag())
      .run(async (context, stack, services, { wait }) => {
        const results = await followStack(context.terminal, context.ops[operation]({ stack, services }));
        return finishChanges(context, results, ({ changed }) => (changed ? done : already), wait);
      });
}
