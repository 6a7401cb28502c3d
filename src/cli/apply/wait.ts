// Waits for services and shows progress: in place on a terminal, else one line for each change.
// Guarantees: returns 0 if all are done, 1 if one failed, 3 on a timeout. Reports an unreachable store and waits for it.
import type { Clock, Log } from '#platform/ports.ts';
import { replicasOf } from '#model/defaults.ts';
import { parseEntry } from '#model/entry.ts';
import { exitCodes } from '#model/errors.ts';
import { adviceOn } from '#model/reasons/advice.ts';
import type { Service, ServiceInstance, ServiceStatus } from '#model/generated.ts';
import { keyOf, leaderKey, prefixOf } from '#model/keys.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { Context, Terminal } from '#cli/context.ts';
import { age } from '#cli/output/duration.ts';
import { type Observed, type Progress, progressOf, type Target } from './rollout-progress.ts';
import { routeChecker, routePrefixes } from './routes-served.ts';
import { count, cut, paint, visible } from '#cli/output/table.ts';

/** Drops the log lines of shared modules, because ctl prints its own messages. */
export const silentLog: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, child: () => silentLog };

const lookMs = 1000;

function ignore(): void {}

/** Reports once that the store is unreachable, and once that it is reachable again. */
export function reportStaleStore({ clock, terminal, endpoints }: Context, mirror: Mirror): { cancel(): void } {
  let wasStale = false;
  let timer = clock.after(lookMs, look);
  function look(): void {
    const stale = mirror.state() === 'stale';
    if (stale !== wasStale)
      terminal.err(`the store at ${endpoints.join(', ')} ${stale ? 'does not answer; waiting for it' : 'answers again'}\n`);
    wasStale = stale;
    timer = clock.after(lookMs, look);
  }
  return { cancel: () => timer.cancel() };
}

/** One line of the progress display. */
export interface Row {
  name: string;
  /** The argument of `why` that explains it. */
  about?: string;
  evaluate: (mirror: Mirror) => Progress;
}

/** Rows, and the keys of the records that they depend on. */
export interface Rows {
  rows: Row[];
  watched: string[];
}

/** Waits until the services reach their desired state, and their routes are served. */
export function waitServices(context: Context, targets: readonly Target[], timeoutMs: number): Promise<number> {
  const { rows, watched } = serviceRows(context, targets);
  return waitRows(context, rows, watched, timeoutMs);
}

export function serviceRows({ clusterId }: Context, targets: readonly Target[]): Rows {
  const routes = routeChecker(clusterId);
  const rows = targets.map((target) => ({
    name: target.service,
    about: target.service,
    evaluate: (mirror: Mirror) => {
      const progress = progressOf(target, observe(clusterId, mirror, target.service));
      return progress.state === 'failed' ? progress : routes(mirror, target.service, progress);
    },
  }));
  const watched = targets.flatMap(({ service }) => partPrefixes(clusterId, service));
  return { rows, watched: [...watched, ...routePrefixes(clusterId)] };
}

/** Waits until no instance of the services is left. */
export function waitGone(context: Context, services: readonly string[], timeoutMs: number): Promise<number> {
  const { clusterId } = context;
  const rows = services.map((service) => ({ name: service, evaluate: (mirror: Mirror) => goneProgress(clusterId, mirror, service) }));
  return waitRows(
    context,
    rows,
    services.flatMap((service) => [keyOf(clusterId, 'service', service), ...partPrefixes(clusterId, service)]),
    timeoutMs,
  );
}

function partPrefixes(clusterId: string, service: string): string[] {
  return [keyOf(clusterId, 'service-status', service), prefixOf(clusterId, 'instance', service)];
}

function observe(clusterId: string, mirror: Mirror, service: string): Observed {
  const record = mirror.get(keyOf(clusterId, 'service', service));
  const statusKv = mirror.get(keyOf(clusterId, 'service-status', service));
  const status = statusKv && parseEntry(clusterId, statusKv);
  const instances: ServiceInstance[] = [];
  let unreadable = 0;
  for (const kv of mirror.entries(prefixOf(clusterId, 'instance', service))) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed?.ok) instances.push(parsed.entry.record as ServiceInstance);
    else unreadable++;
  }
  const parsed = record && parseEntry(clusterId, record);
  const desired = parsed?.ok ? (parsed.entry.record as Service) : undefined;
  return {
    service: record?.modRevision,
    isJob: desired?.kind === 'job',
    ...(desired?.run && { replicas: replicasOf(desired) }),
    status: status?.ok ? (status.entry.record as ServiceStatus) : undefined,
    instances,
    unreadable,
  };
}

function goneProgress(clusterId: string, mirror: Mirror, service: string): Progress {
  const observed = observe(clusterId, mirror, service);
  if (observed.service !== undefined) return { state: 'failed', text: 'its record was created again' };
  const left = observed.instances.length + observed.unreadable;
  if (left === 0) return { state: 'done', text: 'gone' };
  const states = Object.entries(Object.groupBy(observed.instances, ({ state }) => state)).map(
    ([state, some]) => `${some?.length} ${state}`,
  );
  return { state: 'waiting', text: `${count(left, 'instance')} left${states.length > 0 ? `: ${states.join(', ')}` : ''}` };
}

/** Waits until every row is done or one fails. Evaluates rows only after all watched records are listed. */
export async function waitRows(context: Context, rows: readonly Row[], watched: readonly string[], timeoutMs: number): Promise<number> {
  const { clock, store, random, terminal, signal } = context;
  const mirror = openMirror(store, [...new Set(watched)], { clock, random, log: silentLog });
  mirror.ready.catch(ignore);
  const board = new Board(
    terminal,
    clock,
    rows.map(({ name }) => name),
  );
  const { promise, resolve } = Promise.withResolvers<number>();
  let listed = false;
  let pending: Pending | undefined = rows[0] && { row: rows[0] };
  const look = (): void => {
    if (!listed) return;
    const all = rows.map((row) => row.evaluate(mirror));
    const at = ['failed', 'waiting'].map((state) => all.findIndex((one) => one.state === state)).find((found) => found >= 0) ?? -1;
    const row = rows[at];
    pending = row && { row, progress: all[at] };
    board.show(all);
    if (all.some(({ state }) => state === 'failed')) resolve(exitCodes.failed);
    else if (all.every(({ state }) => state === 'done')) resolve(exitCodes.done);
  };
  void mirror.ready.then(() => {
    listed = true;
    look();
  }, ignore);
  const changes = mirror.onChange(look);
  const stale = reportStaleStore(context, mirror);
  const ticking = terminal.interactive ? tick(clock, () => board.redraw()) : undefined;
  const timer = clock.after(timeoutMs, () => resolve(exitCodes.timedOut));
  const stop = (): void => resolve(exitCodes.interrupted);
  signal.addEventListener('abort', stop);
  const code = await promise;
  signal.removeEventListener('abort', stop);
  timer.cancel();
  changes.cancel();
  stale.cancel();
  ticking?.cancel();
  const unreachable = mirror.state() !== 'live';
  mirror.close();
  board.close();
  if (code === exitCodes.interrupted) terminal.err('interrupted; the change was written and the cluster continues\n');
  if (code === exitCodes.timedOut) await explainTimeout(context, timeoutMs, unreachable);
  if ((code === exitCodes.timedOut && !unreachable) || code === exitCodes.failed) printAdvice(terminal, pending);
  return code;
}

interface Pending {
  row: Row;
  progress?: Progress | undefined;
}

/** Prints the next step for a row that is not done. */
function printAdvice(terminal: Terminal, pending: Pending | undefined): void {
  const advice = pending?.progress?.advice;
  if (advice !== undefined) terminal.err(`to fix it: ${visible(advice)}\n`);
  if (pending?.row.about !== undefined) terminal.err(`for details: photoncloud-ctl why ${pending.row.about}\n`);
}

function tick(clock: Clock, run: () => void): { cancel(): void } {
  let timer = clock.after(lookMs, again);
  function again(): void {
    run();
    timer = clock.after(lookMs, again);
  }
  return { cancel: () => timer.cancel() };
}

async function explainTimeout({ store, clusterId, terminal, endpoints }: Context, timeoutMs: number, unreachable: boolean): Promise<void> {
  terminal.err(`timed out after ${age(timeoutMs)}; the change was written and the cluster continues\n`);
  if (unreachable) {
    terminal.err(`the store did not answer: ${endpoints.join(', ')}\n`);
    return;
  }
  const leader = await store.get(leaderKey(clusterId)).catch(() => undefined);
  if (leader && !leader.kv) terminal.err(`no controller leads this cluster: ${adviceOn('no_leader')}\n`);
}

/** Prints the progress of several services. */
class Board {
  readonly #terminal: Terminal;
  readonly #clock: Clock;
  readonly #names: readonly string[];
  readonly #startedMs: number;
  #shown: string[] = [];
  #drawn = 0;

  constructor(terminal: Terminal, clock: Clock, names: readonly string[]) {
    this.#terminal = terminal;
    this.#clock = clock;
    this.#names = names;
    this.#startedMs = clock.monotonic();
  }

  show(all: readonly Progress[]): void {
    const width = Math.max(...this.#names.map((name) => name.length));
    const lines = all.map((one, at) => {
      const tone = one.state === 'done' ? 'good' : one.state === 'failed' ? 'bad' : 'warn';
      const { interactive, colour, columns } = this.#terminal;
      // A wrapped line takes two rows of the terminal, and the cursor would return to the wrong one.
      const text = interactive ? cut(visible(one.text), columns - width - 3) : visible(one.text);
      return `${(this.#names[at] ?? '').padEnd(width)}  ${paint(text, tone, colour)}`;
    });
    const before = this.#shown;
    this.#shown = lines;
    if (this.#terminal.interactive) this.redraw();
    else for (const [at, line] of lines.entries()) if (line !== before[at]) this.#terminal.out(`${line}\n`);
  }

  /** Draws the last lines again with the current waiting time. */
  redraw(): void {
    this.#draw(this.#shown);
  }

  #draw(lines: readonly string[]): void {
    const up = this.#drawn > 0 ? `\u001b[${this.#drawn}A` : '';
    const elapsed = age(this.#clock.monotonic() - this.#startedMs);
    this.#terminal.out(
      `${up}${[...lines, paint(`waited ${elapsed}`, 'dim', this.#terminal.colour)].map((line) => `\u001b[2K${line}\n`).join('')}`,
    );
    this.#drawn = lines.length + 1;
  }

  /** Removes the last line, which only shows the time. */
  close(): void {
    if (this.#drawn > 0) this.#terminal.out('\u001b[1A\u001b[2K');
  }
}
