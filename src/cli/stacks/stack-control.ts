// stack stop|start|restart|logs|env: the verbs of Docker Compose for a stack, or for some of its services.
import { type Command, Option } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import { follow, type MessageEvent } from '#ops/core/stream.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { printStackEvent } from '#cli/output/stack.ts';
import { logOptions, logs } from '#cli/logs/index.ts';
import { finishChanges } from '#cli/apps/rollout.ts';

const verbs = [
  ['stop', 'stopStack', 'stopping', 'is stopped already'],
  ['start', 'startStack', 'starting', 'is not stopped'],
  ['restart', 'restartStack', 'restarting', 'was restarted meanwhile'],
] as const;

/** Adds these commands below `stack`. */
export function addStackControl(stacks: Command): void {
  for (const [name, operation, done, already] of verbs)
    stacks
      .command(`${name} <stack> [service...]`)
      .addOption(waitFlag())
      .run(async (context, stack, services, { wait }) => {
        const results = await shown(context, context.ops[operation]({ stack, services }));
        return finishChanges(context, results, ({ changed }) => (changed ? done : already), wait);
      });
  const ofBuild = new Option(
    '--build [commit]',
    'print the log of the last build in the cluster, or of the build of this commit',
  );
  logOptions(stacks.command('logs <stack> [service...]'))
    .addOption(ofBuild.conflicts(['since', 'until', 'tail', 'grep', 'previous', 'timestamps']))
    .run(async (context, stack, services, { build, ...options }) => {
      if (build !== undefined) {
        if (services.length > 0)
          throw new PhotonError('invalid_argument', 'a build has one log for all services', {
            next: 'Name no service',
          });
        const lines = context.ops.buildLog({ stack, follow: options.follow, ...(build !== true && { commit: build }) });
        return follow(lines, (line) =>
          context.terminal.out(`${context.output === 'json' ? JSON.stringify(line) : line.text}\n`),
        );
      }
      // It also refuses an unknown stack.
      const selected = await shown(context, context.ops.selectServices({ stack, services }));
      return logs(
        context,
        services.length === 0 ? [`stack/${stack}`] : selected.map(({ name }) => `service/${name}`),
        options,
      );
    });
  stacks.command('env <stack> [service...]').run(async (context, stack, services) => {
    printResult(context, await shown(context, context.ops.stackVariables({ stack, services })), (found) => {
      const lines = found.flatMap(({ service, variables }) => [
        `# ${service}`,
        ...Object.entries(variables).map((entry) => entry.join('=')),
      ]);
      for (const line of lines) context.terminal.out(`${escapeInvisible(line)}\n`);
    });
  });
}

function shown<R>({ terminal }: Context, operation: AsyncGenerator<MessageEvent, R>): Promise<R> {
  return follow(operation, (event) => printStackEvent(terminal, event));
}
