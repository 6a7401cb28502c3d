// top [services|nodes|instances]: prints the current usage, as the agents of all nodes report it.
import { Argument, type Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { Unanswered } from '#ops/core/agents.ts';
import { type Subject, subjects } from '#plan/explain/usage/rows.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, paint, visible } from '#platform/terminal.ts';
import { printEvent, printResult } from '#cli/output/result.ts';
import { renderTop } from './table.ts';

export function addTopCommand(program: Command): void {
  program
    .command('top')
    .description('show the CPU, memory, network and disk usage of services, nodes or instances, the busiest first')
    .addArgument(new Argument('[subject]', 'what to list').choices(subjects).default('services' as const))
    .option('--watch', 'draw the table again every two seconds, until interrupted', false)
    .run((context, subject, { watch }) => (watch ? watchTop(context, subject) : top(context, subject)));
}

async function top(context: Context, subject: Subject): Promise<number> {
  const { signal, terminal } = context;
  const unanswered: Unanswered[] = [];
  const rows = await follow(context.ops.listUsage({ subject }), (event) => unanswered.push(event));
  if (signal.aborted) return exitCodes.interrupted;
  printResult(context, rows, () => terminal.out(renderTop(subject, rows, terminal.colour, [])));
  terminal.err(notesOf(terminal, unanswered));
  return unanswered.length > 0 ? exitCodes.failed : exitCodes.done;
}

async function watchTop(context: Context, subject: Subject): Promise<void> {
  const { terminal } = context;
  const widths: number[] = [];
  for await (const event of context.ops.watchUsage({ subject }))
    printEvent(context, event, ({ rows, unanswered }) => {
      const table = renderTop(subject, rows, terminal.colour, widths);
      const notes = notesOf(terminal, unanswered);
      if (terminal.interactive) return draw(terminal, notes + table);
      terminal.out(table);
      terminal.err(notes);
    });
}

function notesOf({ colour }: Terminal, unanswered: readonly Unanswered[]): string {
  return unanswered.map(({ message }) => `${paint(visible(message), 'warn', colour)}\n`).join('');
}

/** Replaces the content of the terminal. Lines that are too long are cut. */
function draw({ out, rows }: Terminal, text: string): void {
  const lines = text
    .trimEnd()
    .split('\n')
    .slice(0, rows - 1);
  out(`\u001b[H\u001b[?7l${lines.map((line) => `${line}\u001b[K\n`).join('')}\u001b[J\u001b[?7h`);
}
