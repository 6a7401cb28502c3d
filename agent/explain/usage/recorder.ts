// Records the usage, restarts and requests of this node at the end of each minute.
// Guarantees: one measurement and one write a minute, in the background. If one fails, the history has a gap, and
// nothing else happens.
import type { Part, PassResult } from '#agent/core/part.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { floorTo, loadOfMinute, type Minute, minuteMs, seriesOfMinute } from '#plan/explain/usage/history.ts';
import type { CountedRequests, Series } from '#plan/explain/usage/requests.ts';
import type { Sample } from '#plan/explain/usage/usage.ts';
import type { Clock, Log, SidecarAdmin, Timer } from '#platform/ports.ts';
import type { HistoryFile } from './history-file.ts';
import type { UsageMeter } from './meter.ts';

export interface RecorderOptions {
  clock: Clock;
  log: Log;
  file: Pick<HistoryFile, 'add' | 'close'>;
  usage: Pick<UsageMeter, 'sample'>;
  sidecars: () => Promise<Pick<SidecarAdmin, 'takeRequests'>[]>;
  /** Gets the requests of each minute too: a sidecar returns them only once. */
  onRequests?: (requests: readonly CountedRequests[]) => void;
}

export class HistoryRecorder implements Part {
  readonly #options: RecorderOptions;
  /** When the unit of each instance last started, by instance and revision. */
  #starts: ReadonlyMap<string, number | undefined> = new Map();
  #stacks: ReadonlyMap<string, string> = new Map();
  readonly #restarted: Series[] = [];
  #table: IngressTable | undefined;
  #previous: Promise<Sample> | undefined;
  #timer: Timer | undefined;
  #isRecording = false;
  #hasFailed = false;

  constructor(options: RecorderOptions) {
    this.#options = options;
  }

  /** Takes the result of a pass: notes restarts, stacks and routes, and starts the recording after the first pass. */
  follow({
    snapshot,
    work,
  }: Pick<PassResult, 'work'> & { snapshot: { caddy: { table: IngressTable | undefined } } }): void {
    const starts = new Map<string, number | undefined>();
    for (const { assignment, name, unit } of work) {
      const { revision, service, stack = '' } = assignment;
      const key = `${name} ${revision}`;
      const before = this.#starts.get(key);
      const startedAt = (unit.known ? unit.value?.startedAt : undefined) ?? before;
      if (before !== undefined && startedAt !== before) this.#restarted.push({ stack, service, route: '' });
      starts.set(key, startedAt);
    }
    this.#starts = starts;
    this.#stacks = new Map(work.map(({ assignment }) => [assignment.service, assignment.stack ?? '']));
    this.#table = snapshot.caddy.table;
    // Not in `start`: only now the meter knows the instances.
    this.#previous ??= this.#options.usage.sample();
    this.#timer ??= this.#arm();
  }

  /** Keeps the restarts of the last seconds. Waits for no measurement. The next agent takes the requests. */
  async close(): Promise<void> {
    const { clock, file } = this.#options;
    this.#timer?.cancel();
    if (this.#restarted.length > 0) await this.#record(floorTo(clock.now(), minuteMs), async () => ({ requests: [] }));
    await file.close();
  }

  /** Sets the timer that records the usage at the end of each minute. */
  #arm(): Timer {
    const { clock } = this.#options;
    // Timers and the wall clock drift apart, so one may fire just before the minute ends.
    const leftMs = minuteMs - ((clock.now() + 1000) % minuteMs) + 1000;
    return clock.after(leftMs, () => {
      this.#timer = this.#arm();
      const atMs = floorTo(clock.now() - minuteMs / 2, minuteMs);
      if (this.#isRecording) return;
      this.#isRecording = true;
      void this.#record(atMs, () => this.#measure()).finally(() => (this.#isRecording = false));
    });
  }

  async #measure(): Promise<Pick<Minute, 'load' | 'requests'>> {
    const { onRequests, sidecars, usage } = this.#options;
    const previous = this.#previous;
    const sample = await (this.#previous = usage.sample());
    const requests = await Promise.all((await sidecars()).map((sidecar) => sidecar.takeRequests()));
    onRequests?.(requests.flat());
    return { load: loadOfMinute((await previous) ?? sample, sample), requests: requests.flat() };
  }

  /** Measures one minute, and adds it to the history. Only the first of several failures is logged. */
  async #record(atMs: number, measure: () => Promise<Pick<Minute, 'load' | 'requests'>>): Promise<void> {
    const { clock, file, log } = this.#options;
    try {
      const stacks = this.#stacks;
      const measured = await measure();
      const routes = new Map(this.#table?.routes.map((route) => [route.id, route]));
      const series = seriesOfMinute({ ...measured, routes, stacks, restarted: this.#restarted.splice(0) });
      await file.add(atMs, series, clock.trustedNow());
      this.#hasFailed = false;
    } catch (thrown) {
      if (!this.#hasFailed) log.warn({ err: thrown }, 'could not record the history of usage; retrying every minute');
      this.#hasFailed = true;
    }
  }
}
