// Shows the progress of a wait: in place on a terminal, else one line for each change.
import { commandLine } from '#model/core/advice.ts';
import type { Clock } from '#platform/ports.ts';
import { age } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { follow, type StoreEvent } from '#ops/core/stream.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { Wait, WaitEvent, WaitResult } from '#ops/store/wait-rows.ts';
import type { Context } from '#cli/core/context.ts';
import { type Terminal, paint, visible } from '#platform/terminal.ts';
import { progressContext } from './result.ts';
import { cut } from './table.ts';

const redrawMs = 1000;

const codes: Record<WaitResult['outcome'], number> = {
  done: exitCodes.done,
  failed: exitCodes.failed,
  timed_out: exitCodes.timedOut,
  interrupted: exitCodes.interrupted,
};

export function printStoreEvent(
  { terminal, endpoints }: Pick<Context, 'terminal' | 'endpoints'>,
  { reachable }: StoreEvent,
): void {
  terminal.err(
    `the store${endpoints.length > 0 ? ` at ${endpoints.join(', ')}` : ''} ${reachable ? 'responds again' : 'does not respond; waiting for it'}\n`,
  );
}

type WaitContext = Pick<Context, 'clock' | 'endpoints' | 'output' | 'terminal'>;

/** Shows a wait until its end, and returns its exit code. `timeoutMs` is only for the message. */
export async function showWait(context: WaitContext, wait: Wait, timeoutMs: number): Promise<number> {
  return (await followWait(context, wait, timeoutMs)).code;
}

/** Shows a wait as `showWait` does, and returns its result with the exit code. */
export async function followWait<R extends WaitResult>(
  context: WaitContext,
  wait: AsyncGenerator<WaitEvent, R>,
  timeoutMs: number,
): Promise<R & { code: number }> {
  const { clock, endpoints, terminal } = progressContext(context);
  const board = new Board(terminal, clock);
  const ticking = terminal.interactive ? tick(clock, () => board.redraw()) : undefined;
  const result = await follow(wait, (event) =>
    event.type === 'store' ? printStoreEvent(context, event) : board.show(event.rows),
  ).finally(() => {
    ticking?.cancel();
    board.close();
  });
  const { outcome, pending, cause } = result;
  if (outcome === 'interrupted') terminal.err('interrupted; the change was written and the cluster continues\n');
  if (outcome === 'timed_out')
    terminal.err(`timed out after ${age(timeoutMs)}; the change was written and the cluster continues\n`);
  if (cause === 'no_leader') terminal.err(`no controller leads this cluster: ${adviceOn('no_leader').text}\n`);
  if (cause === 'store_unreachable')
    terminal.err(`the store did not respond${endpoints.length > 0 ? `: ${endpoints.join(', ')}` : ''}\n`);
  else if (outcome === 'timed_out' || outcome === 'failed') {
    if (pending?.advice !== undefined) terminal.err(`to fix it: ${visible(pending.advice)}\n`);
    if (pending?.about !== undefined)
      terminal.err(`for details: ${commandLine('explainSubject', { subject: pending.about })}\n`);
  }
  return { ...result, code: codes[outcome] };
}

function tick(clock: Clock, run: () => void): { cancel(): void } {
  let timer = clock.after(redrawMs, again);
  function again(): void {
    run();
    timer = clock.after(redrawMs, again);
  }
  return { cancel: () => timer.cancel() };
}

function barOf(share: number | undefined): string {
  return share === undefined ? '' : `[${'#'.repeat(Math.floor(20 * share)).padEnd(20, '.')}] `;
}

/** Prints the progress of several services. */
class Board {
  readonly #terminal: Terminal;
  readonly #clock: Clock;
  readonly #startedMs: number;
  #fittedLines: string[] = [];
  #fullLines: string[] = [];
  #changeKeys: string[] = [];
  #drawnLineCount = 0;

  constructor(terminal: Terminal, clock: Clock) {
    this.#terminal = terminal;
    this.#clock = clock;
    this.#startedMs = clock.monotonic();
  }

  /** Shows the progress of each row: redrawn on a terminal, otherwise as a new line for each change. */
  show(rows: readonly (Progress & { name: string })[]): void {
    const width = Math.max(...rows.map(({ name }) => name.length));
    const { interactive, colour, columns } = this.#terminal;
    const linesOf = (describe: (progress: Progress) => string): string[] =>
      rows.map((row) => {
        const tone = row.state === 'done' ? 'good' : row.state === 'failed' ? 'bad' : 'warn';
        return `${row.name.padEnd(width)}  ${paint(describe(row), tone, colour)}`;
      });
    const previousKeys = this.#changeKeys;
    // A wrapped line takes two rows of the terminal, and the cursor would return to the wrong one.
    this.#fittedLines = linesOf(({ share, text }) => cut(`${barOf(share)}${visible(text)}`, columns - width - 3));
    this.#fullLines = linesOf(({ text }) => visible(text));
    // Without a terminal, a row is printed if its key changes. Keys omit sizes and times, and keep the bar's 20 steps.
    this.#changeKeys = rows.map(({ share, text }) =>
      share === undefined ? text : barOf(share) + text.replaceAll(/(?<![\d.])[\d.]+ (\w*B|s)\b/g, ''),
    );
    if (interactive) this.redraw();
    else
      for (const [at, line] of this.#fullLines.entries())
        if (this.#changeKeys[at] !== previousKeys[at]) this.#terminal.out(`${line}\n`);
  }

  /** Draws the last lines again with the current waiting time. */
  redraw(): void {
    const up = this.#drawnLineCount > 0 ? `\u001b[${this.#drawnLineCount}A` : '';
    const elapsed = age(this.#clock.monotonic() - this.#startedMs);
    this.#terminal.out(
      `${up}${[...this.#fittedLines, paint(`waited ${elapsed}`, 'dim', this.#terminal.colour)].map((line) => `\u001b[2K${line}\n`).join('')}`,
    );
    this.#drawnLineCount = this.#fittedLines.length + 1;
  }

  /** Replaces the drawn lines with whole ones: the end of a line often has the cause. */
  close(): void {
    if (this.#drawnLineCount > 0)
      this.#terminal.out(
        `\u001b[${this.#drawnLineCount}A\u001b[0J${this.#fullLines.map((line) => `${line}\n`).join('')}`,
      );
  }
}
