// Sends the output of this node's instances and programs to the cluster's receiver of logs, through a controller (ADR
// 42).
// Guarantees: reads files that apps write anyway, so no receiver delays an app. Keeps two batches in memory, and one
// chunk of each open file. Sends each line at least once: after a crash of the agent, those of the last seconds again.
// Known losses and delays are conditions. A receiver that refuses everything loses nothing.
import PQueue from 'p-queue';
import { type LogLine, ownPrograms } from '#api/agent-protocol.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { LocalPolicy } from '#agent/core/policy.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { actionBackoff, pauseMs } from '#plan/core/backoff.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import {
  batchBytes,
  delayOf,
  type Delivery,
  halvesOf,
  type LogStream,
  nanosecondsOf,
  singleDiscards,
  stepAfter,
  testStream,
} from '#plan/logs/forwarding.ts';
import type { BasePorts, Timer } from '#platform/ports.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { LogSource } from './source.ts';

interface ForwarderOptions extends BasePorts {
  logs: LogSource;
  send: (streams: readonly LogStream[]) => Promise<Delivery>;
  files: Pick<StateFiles, 'readAs' | 'write'>;
  paths: Pick<AgentPaths, 'forwardedLogs'>;
  policy: Pick<LocalPolicy, 'rules'>;
}

/** Of a line: its `at`, and its time for the receiver. */
interface Position {
  after: string;
  ns: string;
}

/** What is saved of an instance or a program. */
interface SavedSource {
  service: string;
  id: string;
  stack?: string | undefined;
  /** Of the last line that the receiver has. */
  sent?: Position | undefined;
  /** The receiver has all lines until this time, in ms since 1970. Their deletion is no loss. */
  completeUntilMs?: number | undefined;
}

interface Source extends SavedSource {
  /** Of the last line that was read. */
  read?: Position | undefined;
  /** Of its container or process: `running`, `removed`, or a text that changes with each exit. */
  state?: string;
  /** Its instance or program no longer exists. */
  isGone?: boolean;
  /** It had to wait for the receiver or for the agent's start, so it may have lines that were not read. */
  isBehind?: boolean;
  /** It may have new lines that no reader is going to see. */
  isDue?: boolean;
  /** Its reader has read all earlier lines, and follows the new ones. */
  isLive?: boolean;
  /** While it waits for room in the batch: the time of its next line, or else since when it waits. */
  waitsSinceMs?: number | undefined;
  /** Set while it is read; ends the current request. */
  reader?: AbortController | undefined;
}

/** The content of the file `forwardedLogs`. */
interface Saved {
  since: string;
  sources: SavedSource[];
  /** `atMs`: of the last loss, in ms since 1970. */
  loss?: { problem: string; atMs: number } | undefined;
}

type Batch = Map<Source, { values: LogStream['values']; firstMs: number; end: Position }>;

/** Each batch costs a controller a TLS handshake. */
const sendEveryMs = 3000;
const saveEveryMs = 10_000;
/** A file is opened again after a longer wait: only then does Docker show that it has deleted lines. */
const patienceMs = 5000;
/** About ten seconds. */
const reportedAfterFailures = 6;
/** About ten minutes. */
const maxFailedReads = 30;
const lossShownMs = 3_600_000;
/** Each step of `completeUntilMs` is a write to the disk, even on a node without output. */
const completeStepMs = 3_600_000;

/**
 * Starts and stops forwarding as the cluster's setting says. While the store is not trusted, the last setting holds.
 */
export class LogForwarder implements Part {
  readonly #options: ForwarderOptions;
  #current: Forwarder | undefined;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /**
   * Starts, replaces or stops the forwarder as the cluster's settings and the policy say, and gives it the instances.
   */
  async follow({
    reading,
    work,
  }: Pick<PassResult, 'work'> & { reading: Pick<PassResult['reading'], 'meta'> }): Promise<void> {
    const isAllowed = functionRefusal('logs', this.#options.policy.rules()) === undefined;
    const since = isAllowed ? reading.meta?.record.log_forwarding?.since : undefined;
    if (reading.meta && since !== this.#current?.since) {
      await this.close();
      this.#current = since === undefined ? undefined : await new Forwarder(this.#options, since).start();
    }
    this.#current?.follow(work);
  }

  conditions(): ConditionView[] {
    return this.#current?.conditions() ?? [];
  }

  async close(): Promise<void> {
    await this.#current?.close();
    this.#current = undefined;
  }
}

/** Forwards all lines from one time on. */
class Forwarder {
  readonly since: string;
  readonly #options: ForwarderOptions;
  readonly #stop = new AbortController();
  readonly #sources = new Map<string, Source>();
  /** After an outage, thousands of instances can have been removed. */
  readonly #endedReads = new PQueue({ concurrency: 2 });
  readonly #saves = new PQueue({ concurrency: 1 });
  #timers: Timer[] = [];
  #batch: Batch = new Map();
  #bytes = 0;
  /** Resolves when the batch is taken. */
  #taken = Promise.withResolvers<void>();
  /** The batch that is under way. */
  #sending: Batch | undefined;
  #savedText = '';
  #failure: string | undefined;
  #loss: Saved['loss'];
  /** By service, since `sinceMs` of the monotonic clock. */
  #discards = { sinceMs: -Infinity, counts: new Map<string | undefined, number>() };

  constructor(options: ForwarderOptions, since: string) {
    this.#options = options;
    this.since = since;
  }

  /** Loads the saved positions in the logs, and starts the timers that send lines and save positions. */
  async start(): Promise<this> {
    const { clock, files, paths } = this.#options;
    const parse = (text: string): { sources: Source[]; loss?: Saved['loss'] } => {
      const { loss, since, sources } = JSON.parse(text) as Saved;
      return since === this.since
        ? { sources: sources.map((source) => ({ ...source, read: source.sent, isBehind: true })), loss }
        : { sources: [] };
    };
    const saved = await files.readAs(paths.forwardedLogs, parse);
    for (const source of saved?.sources ?? []) this.#sources.set(`${source.service}/${source.id}`, source);
    this.#loss = saved?.loss;
    await this.#followPrograms();
    this.#timers = [
      repeat(clock, sendEveryMs, 'log_forwarding', () => this.#send()),
      repeat(clock, saveEveryMs, 'log_positions', () => Promise.all([this.#followPrograms(), this.#save()])),
    ];
    return this;
  }

  /** Takes the instances of a pass as the sources of logs, and notes which have changed or are gone. */
  follow(work: PassResult['work']): void {
    const present = new Set<Source>();
    for (const { assignment, unit } of work) {
      const { instance_id: id, service, stack } = assignment;
      const source =
        unit.known && unit.value ? this.#sourceOf({ service, id, stack }) : this.#sources.get(`${service}/${id}`);
      if (!source) continue;
      present.add(source);
      if (!unit.known) continue;
      const { startedAt, state = 'removed' } = unit.value ?? {};
      this.#updateState(source, state === 'running' || state === 'removed' ? state : `${state} ${startedAt}`);
    }
    this.#noteGone(present, false);
  }

  /** Returns the node's conditions about forwarding: that it fails, is late, or has lost lines. */
  conditions(): ConditionView[] {
    const failure = this.#failure;
    const loss = this.#recentLoss();
    const delay = failure === undefined ? delayOf(this.#options.clock.now() - this.#oldestUnsentMs()) : undefined;
    return [
      ...(failure === undefined
        ? []
        : [{ type: 'log_forwarding_failed', ...explain('log_forwarding_failed', { problem: failure }) }]),
      ...(delay === undefined ? [] : [{ type: 'logs_late', ...explain('logs_late', { delay }) }]),
      ...(loss === undefined ? [] : [{ type: 'logs_lost', ...explain('logs_lost', { problem: loss }) }]),
    ];
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#taken.resolve();
    for (const { reader } of this.#sources.values()) reader?.abort();
    for (const timer of this.#timers) timer.cancel();
    await this.#save();
  }

  /** Returns the time of the oldest line that is known to wait, in ms since 1970; infinite if there is none. */
  #oldestUnsentMs(): number {
    let oldestMs = Infinity;
    for (const { firstMs } of [...this.#batch.values(), ...(this.#sending?.values() ?? [])])
      oldestMs = Math.min(oldestMs, firstMs);
    for (const { waitsSinceMs = Infinity } of this.#sources.values()) oldestMs = Math.min(oldestMs, waitsSinceMs);
    return oldestMs;
  }

  async #followPrograms(): Promise<void> {
    const programs = (await this.#options.logs.gone(ownPrograms)).map(({ instance_id: id, service }) =>
      this.#sourceOf({ service, id }),
    );
    for (const source of programs) this.#updateState(source, 'running');
    this.#noteGone(new Set(programs), true);
  }

  /** Marks the sources that are not `present` as gone: among the node's own programs, or else among the instances. */
  #noteGone(present: ReadonlySet<Source>, isOwnPrograms: boolean): void {
    for (const source of this.#sources.values()) {
      if ((source.service === ownPrograms) !== isOwnPrograms) continue;
      source.isGone = !present.has(source);
      if (source.isGone) this.#updateState(source, 'removed');
    }
  }

  #sourceOf(fresh: SavedSource): Source {
    const name = `${fresh.service}/${fresh.id}`;
    if (!this.#sources.has(name)) this.#sources.set(name, fresh);
    return this.#sources.get(name) ?? fresh;
  }

  /**
   * Updates the state of a source's container or process, and starts a read if that has changed, or if it runs and has
   * no reader.
   */
  #updateState(source: Source, state: string): void {
    if (source.state === state && (source.reader || state !== 'running')) return;
    // Following a stopped container would keep Docker busy. A removal ends a follower by itself.
    if (state !== 'removed') source.reader?.abort();
    source.state = state;
    source.isDue = true;
    if (!source.reader) void this.#readWhileDue(source);
  }

  /**
   * Reads the output of a source as long as it may have more, and retries after failures. Waits while the batch is
   * full. Reports a loss if a source with unread lines was deleted, or keeps failing. Never rejects.
   */
  async #readWhileDue(source: Source): Promise<void> {
    const { clock, log, random } = this.#options;
    const { signal } = this.#stop;
    for (let failures = 0; source.isDue && !signal.aborted;) {
      source.reader = new AbortController();
      source.isBehind ||= this.#isFull();
      source.waitsSinceMs = clock.now();
      while (this.#isFull()) await this.#taken.promise;
      source.waitsSinceMs = undefined;
      const { isBehind } = source;
      source.isDue = source.isBehind = false;
      const read = () => this.#read(source);
      try {
        const isFound = await (source.state === 'running' ? read() : this.#endedReads.add(read));
        if (!isFound && isBehind && source.state === 'removed')
          this.#noteLoss(`the output of ${source.id} was deleted before it was sent`);
        failures = 0;
      } catch (thrown) {
        if (failures === 0 && !signal.aborted)
          log.warn({ err: thrown, instance: source.id }, 'could not read output to forward it; retrying');
        source.isBehind = true;
        source.isDue = ++failures < maxFailedReads || source.state === 'running';
        if (failures >= maxFailedReads) this.#noteLoss(`the agent could not read the output of ${source.id}`);
        await clock.sleep(pauseMs(actionBackoff, failures, random.next()), signal).catch(() => undefined);
      }
    }
    source.reader = undefined;
  }

  /**
   * Adds the new lines of a source to the batch, and follows it if it runs. Waits whenever the batch is full; after a
   * long wait it ends, and marks the source for another read. Returns whether the node has any output of the source.
   */
  async #read(source: Source): Promise<boolean> {
    const { clock, logs } = this.#options;
    const reader = (source.reader = new AbortController());
    const start = source.read ? { after: source.read.after } : { sinceMs: parseTimestamp(this.since) ?? 0 };
    const query = { ...start, completeUntilMs: source.completeUntilMs, follow: source.state === 'running' };
    if (this.#stop.signal.aborted) return true;
    try {
      const found = await logs.read({ service: source.service, instanceId: source.id, query }, reader.signal);
      for await (const items of found ?? []) {
        const beganMs = clock.monotonic();
        for (const item of items) {
          if (this.#isFull()) source.waitsSinceMs = 'time' in item ? parseTimestamp(item.time) : undefined;
          while (this.#isFull()) await this.#taken.promise;
          source.waitsSinceMs = undefined;
          if ('text' in item) this.#add(source, item);
          else if ('dropped' in item) this.#noteLoss(`lines of ${source.id} were deleted before they were sent`);
          else source.isLive = true;
        }
        if (query.follow && clock.monotonic() - beganMs > patienceMs) {
          source.isDue = source.isBehind = true;
          break;
        }
      }
      return found !== undefined;
    } finally {
      source.isLive = false;
      reader.abort();
    }
  }

  #isFull(): boolean {
    return this.#bytes >= batchBytes && !this.#stop.signal.aborted;
  }

  #add(source: Source, { at, text, time }: LogLine): void {
    const ms = parseTimestamp(time) ?? 0;
    const end = (source.read = { after: at, ns: nanosecondsOf(ms, source.read?.ns) });
    const line: LogStream['values'][number] = [end.ns, text];
    const { firstMs = ms, values = [] } = this.#batch.get(source) ?? {};
    values.push(line);
    this.#batch.set(source, { values, firstMs, end });
    // The first line also counts the labels.
    this.#bytes += Buffer.byteLength(JSON.stringify(line)) + (values.length === 1 ? 300 : 1);
    if (this.#isFull()) void this.#send();
  }

  /** Sends the batch, and further ones as long as they are full. Never rejects. */
  async #send(): Promise<void> {
    if (this.#sending || this.#batch.size === 0) return;
    do {
      const batch = (this.#sending = this.#batch);
      this.#taken.resolve();
      this.#batch = new Map();
      this.#bytes = 0;
      this.#taken = Promise.withResolvers();
      if (!(await this.#deliver([...batch].map(([source, { values }]) => ({ stream: labelsOf(source), values })))))
        return;
      for (const [source, { end }] of batch) source.sent = end;
    } while (this.#isFull());
    this.#sending = undefined;
  }

  /**
   * Sends a batch until the receiver has each line, or refuses it permanently. A refused batch may be split in halves,
   * so that only the bad lines are discarded. Returns false if forwarding stops before.
   */
  async #deliver(streams: readonly LogStream[]): Promise<boolean> {
    const { clock, log, random } = this.#options;
    const { signal } = this.#stop;
    for (let failures = 1; !signal.aborted; failures++) {
      const counts = this.#recentDiscards();
      const service = streams[0]?.stream['service'];
      const discards = counts.get(service) ?? 0;
      const { problem, refused, step } = await this.#attempt(streams, discards, failures === reportedAfterFailures);
      if (step === 'discard' && refused === 'all') counts.set(service, discards + 1);
      if (step === 'split') {
        const [first, second] = halvesOf(streams);
        return (await this.#deliver(first)) && this.#deliver(second);
      }
      if (step === 'discard') this.#noteLoss(`${problem}, as for lines that are too old or too long`);
      if (step !== 'retry') {
        this.#failure = undefined;
        return true;
      }
      if (failures >= reportedAfterFailures && problem !== this.#failure) {
        log.warn({}, `could not forward logs: ${problem}`);
        this.#failure = problem;
      }
      await clock.sleep(pauseMs(actionBackoff, failures, random.next()), signal).catch(() => undefined);
    }
    return false;
  }

  #recentDiscards(): Map<string | undefined, number> {
    const nowMs = this.#options.clock.monotonic();
    if (nowMs - this.#discards.sinceMs >= singleDiscards.perMs) this.#discards = { sinceMs: nowMs, counts: new Map() };
    return this.#discards.counts;
  }

  /**
   * Sends a batch, and returns the result with the next step. If the receiver refuses its lines, a test line shows
   * whether it refuses everything; if not, the batch is sent again. Never rejects.
   */
  async #attempt(
    streams: readonly LogStream[],
    discards: number,
    logsErrors: boolean,
  ): Promise<Delivery & { step: ReturnType<typeof stepAfter> }> {
    const { clock, log, send } = this.#options;
    const push = (batch: readonly LogStream[]): Promise<Delivery> =>
      send(batch).catch((err: unknown) => {
        if (logsErrors) log.warn({ err }, 'could not send logs to a controller');
        // The message differs in each attempt.
        return { problem: `no controller accepted them (${asPhotonError(err).code})` };
      });
    for (let isTested = false; ; isTested = true) {
      const delivery = await push(streams);
      const step = stepAfter(delivery, streams, { discards, isTested });
      if (step !== 'test') return { ...delivery, step };
      const test = await push([testStream(clock.now())]);
      if (test.problem !== undefined) return { ...test, step: 'retry' };
    }
  }

  /** Notes that lines were lost. It keeps the first cause of an hour: each other text would be a write to the store. */
  #noteLoss(problem: string): void {
    this.#loss = { problem: this.#recentLoss() ?? problem, atMs: this.#options.clock.now() };
  }

  #recentLoss(): string | undefined {
    return this.#loss && Math.abs(this.#options.clock.now() - this.#loss.atMs) < lossShownMs
      ? this.#loss.problem
      : undefined;
  }

  /** Notes the time for each source that is followed, and has no line that waits. */
  #noteComplete(): void {
    const untilMs = completeStepMs * Math.floor(this.#options.clock.now() / completeStepMs);
    for (const source of this.#sources.values())
      if (source.isLive && source.waitsSinceMs === undefined && source.read === source.sent)
        source.completeUntilMs = untilMs;
  }

  /**
   * Saves the positions and the last loss if they have changed, and forgets the sources that are removed and sent.
   * Never rejects.
   */
  async #save(): Promise<void> {
    const { files, log, paths } = this.#options;
    for (const [name, { isGone, read, reader, sent }] of this.#sources)
      if (isGone && !reader && read === sent && !this.#stop.signal.aborted) this.#sources.delete(name);
    this.#noteComplete();
    const sources = [...this.#sources.values()].map(
      ({ completeUntilMs, id, sent, service, stack }): SavedSource => ({ service, id, stack, sent, completeUntilMs }),
    );
    const text = JSON.stringify({ since: this.since, sources, loss: this.#loss } satisfies Saved);
    if (text === this.#savedText) return;
    this.#savedText = text;
    await this.#saves
      .add(() => files.write(paths.forwardedLogs, text, 0o600))
      .catch((err: unknown) => log.warn({ err }, 'could not save which logs were forwarded'));
  }
}

function labelsOf({ id, service, stack }: SavedSource): LogStream['stream'] {
  return service === ownPrograms ? { program: id } : { service, instance: id, ...(stack !== undefined && { stack }) };
}
