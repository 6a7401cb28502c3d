// Reads the output of all selected instances at the same time.
// Guarantees: an instance's lines arrive once and in order, also after lost connections. After the end of an instance, its last lines are
// read from what its node keeps.
import { systemClock } from '#platform/time/clock.ts';
import { parseEntry } from '#model/entry.ts';
import { asPhotonError, type ErrorCode, exitCodes } from '#model/errors.ts';
import type { JobRun } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { type LogQuery, logsPath } from '#api/agent-protocol.ts';
import { isSelected, type LogSubject } from '#plan/logs/subjects.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Context } from '#cli/context.ts';
import { entryOf, findRecords, listKind, notFound, readOne } from '#ops/records/read.ts';
import type { Agents, LogOrigin } from '#cli/agents.ts';
import { LogPrinter } from './print.ts';

export interface LogsOptions extends Pick<LogQuery, 'follow' | 'grep' | 'sinceMs' | 'tail'> {
  /** Instances that are gone, instead of those that exist. */
  previous: boolean;
}

export interface ReaderOptions {
  context: Context;
  agents: Agents;
  /** Has the instances of all subjects. */
  mirror: Mirror;
  options: LogsOptions;
  subjects: readonly LogSubject[];
  signal: AbortSignal;
}

const noneGone = 'no instance is gone. After a restart, an instance still has its earlier output: leave out --previous';
const noInstances = 'there are no instances. To see the last run of a job: photoncloud-ctl job logs JOB';
const againMs = 1000;
/** An agent that sends nothing for so long delays the lines of other instances no more. */
const mostSilentMs = 10_000;
/** How long to ask for the last lines of an instance whose record is deleted. */
const patienceMs = 60_000;
/** Errors that may end by themselves. After a pause of this command, agents no longer know its certificate for a moment. */
const temporary: ReadonlySet<ErrorCode> = new Set(['api_unreachable', 'api_denied', 'store_timeout', 'store_unreachable']);

export class LogReader {
  readonly #options: ReaderOptions;
  readonly #printer: LogPrinter;
  readonly #reading = new Map<string, Promise<void>>();
  #failed = false;

  constructor(options: ReaderOptions) {
    this.#options = options;
    const [subject, ...others] = options.subjects;
    const isOne = others.length === 0 && (subject?.kind === 'any' || subject?.kind === 'instance');
    this.#printer = new LogPrinter(options.context, !isOne);
  }

  async run(): Promise<number> {
    const { context, mirror, options, signal, subjects } = this.#options;
    const { previous, ...query } = options;
    const found = (await Promise.all(subjects.map((subject) => this.#find(subject)))).flat();
    if (found.length === 0) context.terminal.err(`no output: ${previous ? noneGone : noInstances}\n`);
    for (const one of found) this.#begin(one, query);
    // What a new instance has written before is new too.
    const rest = { follow: true, ...(query.grep !== undefined && { grep: query.grep }) };
    const join = (): void => {
      for (const subject of subjects) for (const one of this.#current(subject)) this.#begin(one, rest);
    };
    const changes = query.follow && !previous ? mirror.onChange(join) : undefined;
    const stopped = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    const isEndless = changes && subjects.some(({ kind }) => kind === 'service');
    await Promise.race([stopped, isEndless ? stopped : this.#ended()]);
    changes?.cancel();
    return this.#failed ? exitCodes.failed : exitCodes.done;
  }

  async #ended(): Promise<void> {
    for (let count = -1; count !== this.#reading.size; ) {
      count = this.#reading.size;
      await Promise.all(this.#reading.values());
    }
  }

  #current(subject: LogSubject): LogOrigin[] {
    const { context, mirror } = this.#options;
    return [...mirror.entries(prefixOf(context.clusterId, 'instance'))].flatMap((kv) => {
      const parsed = parseEntry(context.clusterId, kv);
      return parsed?.ok && parsed.kind === 'instance' && isSelected(subject, parsed.entry.record) ? [parsed.entry.record] : [];
    });
  }

  /** Instances that are gone are only asked for if the subject names them. */
  async #find(subject: LogSubject): Promise<LogOrigin[]> {
    const { agents, context, mirror, options, signal } = this.#options;
    if (subject.kind === 'node') {
      await findRecords(context, 'node', [subject.name]);
      return agents.programs(subject.name, signal);
    }
    const current = options.previous ? [] : this.#current(subject);
    if (subject.kind === 'job-run') return [...current, ...(await this.#tasksOf(subject.service, subject.run))];
    if (current.length > 0 || (subject.kind === 'service' && !options.previous)) return current;
    const gone = await agents.gone(subject.name, signal);
    if (gone.length > 0 || subject.kind === 'service' || signal.aborted) return gone;
    const known = [...mirror.entries(prefixOf(context.clusterId, 'instance'))].flatMap((kv) => parseEntry(context.clusterId, kv) ?? []);
    if (subject.kind === 'instance') throw notFound(context, 'instance', [subject.name], known);
    throw notFound(context, 'service', [subject.name], [...(await listKind(context, 'service')), ...known]);
  }

  /** The last attempts of a run's tasks, also if they have ended. */
  async #tasksOf(service: string, run: string): Promise<LogOrigin[]> {
    const { context } = this.#options;
    const found = await readOne(context, 'job-run', [service, run]);
    if (!found) throw notFound(context, 'job-run', [service, run], await listKind(context, 'job-run'));
    const { tasks = [] } = (entryOf(found)?.record as JobRun | undefined) ?? {};
    return tasks.flatMap(({ instance_id, node_id }) =>
      instance_id === undefined || node_id === undefined ? [] : [{ service, instance_id, node_id }],
    );
  }

  #begin(instance: LogOrigin, query: LogQuery): void {
    const key = keyOf(this.#options.context.clusterId, 'instance', instance.service, instance.instance_id);
    const name = `${instance.node_id} ${key}`;
    if (this.#reading.has(name)) return;
    const source = this.#printer.open(instance);
    const fail = (thrown: unknown): void => {
      this.#failed = true;
      this.#options.context.terminal.err(`${instance.instance_id}: ${asPhotonError(thrown).explain()}\n`);
    };
    this.#reading.set(name, this.#read(instance, key, query, source).catch(fail).finally(source.close));
  }

  async #read(instance: LogOrigin, key: string, first: LogQuery, source: ReturnType<LogPrinter['open']>): Promise<void> {
    const { agents, context, mirror, signal } = this.#options;
    const { instance_id: id, node_id: nodeId, service } = instance;
    let query = first;
    let silentSinceMs: number | undefined;
    while (!signal.aborted) {
      // Asked first: the last lines are complete only after the record is deleted.
      const isGone = !mirror.get(key);
      let hasMore = false;
      let inTime = systemClock.deadline(mostSilentMs, source.live);
      try {
        for await (const items of agents.read(nodeId, logsPath(service, id, query), signal)) {
          inTime();
          for (const item of items) {
            await source.put(item);
            if (!('at' in item)) continue;
            hasMore = true;
            query = { follow: query.follow, after: item.at, ...(query.grep !== undefined && { grep: query.grep }) };
          }
          inTime = systemClock.deadline(mostSilentMs, source.live);
        }
        silentSinceMs = undefined;
      } catch (thrown) {
        const { code, message } = asPhotonError(thrown);
        if (signal.aborted || (code === 'not_found' && !query.follow)) return;
        if (!query.follow || !(temporary.has(code) || code === 'not_found')) throw thrown;
        if (temporary.has(code)) {
          if (silentSinceMs === undefined) context.terminal.err(`${id}: ${message}; retrying\n`);
          silentSinceMs ??= context.clock.monotonic();
          hasMore = context.clock.monotonic() - silentSinceMs < patienceMs;
        }
      } finally {
        inTime();
      }
      if (!query.follow || (isGone && !hasMore)) return;
      source.live();
      await context.clock.sleep(againMs, signal).catch(() => undefined);
    }
  }
}
