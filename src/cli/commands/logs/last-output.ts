// Prints the last output of instances that failed, after the explanation of a failure.
import type { PlacedInstance } from '#ops/agents/context.ts';
import type { LastOutput } from '#ops/agents/logs/last-output.ts';
import type { Context, Terminal } from '#cli/context.ts';
import { safe } from './print.ts';

/** Of the failed instances of a service, on stderr. */
export async function printFailedOutput(context: Context, service: string): Promise<void> {
  const { terminal } = context;
  const { outputs, unanswered } = await context.ops.readFailedOutput({ service });
  for (const { message } of unanswered) terminal.err(`${message}\n`);
  for (const output of outputs) terminal.err(textOf(terminal, output));
}

/** Of these instances, if their nodes answer, on stdout. */
export async function printLastOutput(context: Context, placed: readonly PlacedInstance[]): Promise<void> {
  // The API refuses the other fields of a record.
  const instances = placed.map(({ instance_id, node_id, service }) => ({ service, instance_id, node_id }));
  for (const output of await context.ops.readLastOutput({ instances })) context.terminal.out(textOf(context.terminal, output));
}

function textOf({ colour }: Terminal, { instance_id: id, lines }: LastOutput): string {
  return `last output of ${id}:\n${lines.map((line) => `  ${safe(line, colour)}\n`).join('')}`;
}
