// scale SERVICE=REPLICAS…: changes the number of instances of services.
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import { idOf } from '#ops/store/kinds.ts';
import { waitFlag } from '#cli/core/command.ts';
import { finishChanges } from './finish-changes.ts';

export function addScaleCommand(program: Command): void {
  program
    .command('scale')
    .argument('<replicas...>', 'SERVICE=NUMBER for each service', addRequest)
    .addOption(waitFlag())
    .run(async (context, requests, { wait }) => {
      const named = requests.map(async ([name, count]) => [await context.ops.completeName({ name }), count] as const);
      const replicas = Object.fromEntries(await Promise.all(named));
      const results = await context.ops.scaleServices({ replicas });
      for (const { id, note } of results) if (note) context.terminal.err(`service/${id}: ${note}\n`);
      return finishChanges(
        context,
        results,
        ({ changed, id }) => `${changed ? 'scaled to' : 'is already at'} ${replicas[id]}`,
        wait,
      );
    });
}

function addRequest(text: string, before: [string, number][] | undefined): [string, number][] {
  const [, name, count] = /^([^=]+)=(\d{1,9})$/.exec(text) ?? [];
  if (name === undefined) throw new InvalidArgumentError('Expected SERVICE=NUMBER, such as web=3.');
  return [...(before ?? []), [idOf('service', name), Number(count)]];
}
