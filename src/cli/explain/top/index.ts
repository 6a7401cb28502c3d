// top [services|nodes|instances|routes]: prints the current or the past usage, as the agents of all nodes report it.
import { Argument, type Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { Unanswered } from '#ops/core/agents.ts';
import type { HistorySubject } from '#plan/explain/usage/history.ts';
import { type Subject, subjects } from '#plan/explain/usage/rows.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, paint, visible } from '#platform/terminal.ts';
import { printEvent, printResult } from '#cli/output/result.ts';
import { renderPast, renderTop } from './table.ts';

export function addTopCommand(program: Command): void {
  program
    .command('top')
    .addArgument(
      new Argument('[subject]', 'what to list').choices([...subjects, 'routes'] as const).default('services' as const),
    )
    .option('--watch', 'draw the table again every two seconds, until interrupted', false)
    .option(
      '--since <time>',
      'show averages, restarts and requests from this time on, or of the last duration, such as 12h',
    )
    .option('--until <time>', 'end that range at this time, or this duration ago')
    .run((context, subject, { since, until, watch }) => {
      if (subject !== 'routes' && since === undefined && until === undefined)
        return watch ? watchTop(context, subject) : top(context, subject);
      if (watch)
        throw new PhotonError(
          'invalid_argument',
          '--watch shows the current usage, which has neither a time range nor routes',
        );
      if (subject === 'instances')
        throw new PhotonError('invalid_argument', 'instances have no history', {
          expected: 'services, nodes or routes',
        });
      return pastTop(context, { subject, since, until });
    });
}

/** Prints the usage in a past time range. The exit code is a failure if a node did not respond. */
async function pastTop(
  context: Context,
  query: { subject: HistorySubject; since: string | undefined; until: string | undefined },
): Promise<number> {
  const { terminal } = context;
  const { rows, since, unanswered, until } = await context.ops.usageHistory(query);
  if (context.signal.aborted) return exitCodes.interrupted;
  printResult(context, { since, until, rows }, () => {
    terminal.out(renderPast(query.subject, rows, terminal.colour));
    terminal.err(`from ${withoutMs(since)} to ${withoutMs(until)}, in the whole steps that the nodes have recorded\n`);
    if (query.subject === 'routes' || (query.subject === 'services' && rows.some((row) => row.requests === undefined)))
      terminal.err(
        'only HTTP and gRPC requests that pass a sidecar are counted; TCP, UDP and calls in the kernel have no figures\n',
      );
  });
  terminal.err(notesOf(terminal, unanswered));
  return unanswered.length > 0 ? exitCodes.failed : exitCodes.done;
}

const withoutMs = (time: string): string => time.replace(/\.\d+Z$/, 'Z');

async function top(context: Context, subject: Subject): Promise<number> {
  const { signal, terminal } = context;
  const unanswered: Unanswered[] = [];
  const rows = await follow(context.ops.listUsage({ subject }), (event) => unanswered.push(event));
  if (signal.aborted) return exitCodes.interrupted;
  printResult(context, rows, () => terminal.out(renderTop(subject, rows, terminal.colour, [])));
  terminal.err(notesOf(terminal, unanswered));
  return unanswered.length > 0 ? exitCodes.failed : exitCodes.done;
}

/** Prints each new measurement of usage. On a terminal, it redraws the table. */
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
  // Moves the cursor home and turns wrapping off, clears the rest of each line and of the screen, turns wrapping on.
  out(`\u001b[H\u001b[?7l${lines.map((line) => `${line}\u001b[K\n`).join('')}\u001b[J\u001b[?7h`);
}
