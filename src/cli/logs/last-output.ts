// Prints the last output of instances that failed, after the explanation of a failure.
import { asPhotonError } from '#model/core/errors.ts';
import type { PlacedInstance } from '#ops/core/agents.ts';
import type { LastOutput } from '#ops/explain/last-output.ts';
import type { Wait, WaitResult } from '#ops/store/wait-rows.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, visible } from '#platform/terminal.ts';
import { followWait } from '#cli/output/wait.ts';
import { safe } from './print.ts';

const maxServices = 10;

/**
 * Shows a wait for services as `showWait` does. If it fails or times out, prints the last output of their failed
 * instances on stderr.
 */
export async function showWaitWithOutput(context: Context, wait: Wait, timeoutMs: number): Promise<number> {
  const result = await followWait(context, wait, timeoutMs);
  await printFailedOutput(context, result);
  return result.code;
}

/** Prints on stderr the last output of the failed instances of the services that a wait has left unfinished. */
export async function printFailedOutput({ ops, terminal }: Context, result: WaitResult): Promise<void> {
  const { cause, outcome, unfinished = [] } = result;
  const services = outcome === 'interrupted' || cause === 'store_unreachable' ? [] : unfinished;
  const texts = services.slice(0, maxServices).map((service) =>
    ops.readFailedOutput({ service }).then(
      ({ outputs, unanswered }) => [
        ...unanswered.map(({ message }) => `${visible(message)}\n`),
        ...outputs.map((output) => textOf(terminal, output)),
      ],
      (thrown: unknown) => [
        `could not read the last output of ${service}: ${visible(asPhotonError(thrown).explain())}\n`,
      ],
    ),
  );
  terminal.err((await Promise.all(texts)).flat().join(''));
}

/** Prints the last output of these instances on stdout, if their nodes answer. */
export async function printLastOutput(context: Context, placed: readonly PlacedInstance[]): Promise<void> {
  // The API refuses the other fields of a record.
  const instances = placed.map(({ instance_id, node_id, service }) => ({ service, instance_id, node_id }));
  for (const output of await context.ops.readLastOutput({ instances }))
    context.terminal.out(textOf(context.terminal, output));
}

function textOf({ colour }: Terminal, { instance_id: id, lines }: LastOutput): string {
  // An app in a crash loop often prints the same line at each start.
  const shown = lines.filter((line, index) => line !== lines[index - 1]);
  return `last output of ${id}:\n${shown.map((line) => `  ${safe(line, colour)}\n`).join('')}`;
}
