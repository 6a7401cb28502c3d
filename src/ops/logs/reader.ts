// Reads the output of all selected instances at the same time.
// Guarantees: an instance's lines arrive once and in order, even after lost connections. After the end of an instance,
// its last lines are read from what its node keeps.
import { type GoneInstance, type LogQuery, ownPrograms } from '#api/agent-protocol.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError, type ErrorCode, PhotonError } from '#model/core/errors.ts';
import type { JobRun, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { type Agents, type PlacedInstance, whenAborted } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { findRecords, listKind, notFound, readEntries, readExisting } from '#ops/store/read.ts';
import { mirroredEntries } from '#ops/store/mirrored-records.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { type LogSubject, subjectKey, subjectKeysOf } from '#plan/logs/select-instances.ts';
import type { Mirror } from '#store/mirror.ts';
import { findGone } from './gone.ts';
import type { LogMerger, MergerInput } from './merger.ts';
import { oldestFirst, recordIn } from '#plan/core/entries.ts';

/** What a reader reads, and through which agents. */
export interface ReaderOptions {
  /** Its signal ends the reading. */
  context: OpContext;
  agents: Agents;
  /** Has the instances of all subjects, and the services of stacks. */
  mirror: Mirror;
  merger: LogMerger;
  subjects: readonly LogSubject[];
  query: LogQuery;
  /** Instances that are gone, instead of those that exist. */
  previous: boolean;
  /** As in the input of `readLogs`. */
  after: Readonly<Record<string, string>> | undefined;
}

type NamedSubject = Extract<LogSubject, { name: string }>;
/** With times if it is removed. */
type Found = PlacedInstance & Partial<GoneInstance>;

const noneGone =
  'no instance was removed. After a restart, an instance still has its earlier output: leave out --previous';
const noneFound =
  'no line matches. By default, nodes keep the last 16 to 32 MB of an instance, and for three days after its end';
/** Of one node, for removed instances. */
const maxOpen = 100;
const retryDelayMs = 1000;
/** An agent that sends nothing for so long delays the lines of other instances no more. */
const maxSilentMs = 10_000;
/** How long to ask for the last lines of an instance whose record is deleted. */
const patienceMs = 60_000;
/**
 * Errors that may end by themselves. After a pause of this process, agents no longer know its certificate for a moment.
 */
const temporary: ReadonlySet<ErrorCode> = new Set([
  'api_unreachable',
  'api_denied',
  'store_timeout',
  'store_unreachable',
]);

/** Finds the instances of the subjects, and puts their output into the merger. */
export class LogReader {
  readonly #options: ReaderOptions;
  readonly #isMerged: boolean;
  readonly #subjectKeys: ReadonlySet<string>;
  readonly #reading = new Map<string, Promise<void>>();
  /** Requests for removed instances, by node. */
  readonly #openRequestsByNode = new Map<string, number>();
  #failed = false;
  #hasLines = false;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.#subjectKeys = new Set(options.subjects.map(subjectKey));
    const [subject, ...others] = options.subjects;
    this.#isMerged = others.length > 0 || !(subject?.kind === 'any' || subject?.kind === 'instance');
  }

  /**
   * Reads the output of all selected instances to its end, or until the signal fires. Returns whether every instance
   * could be found and read.
   */
  async run(): Promise<boolean> {
    const { context, merger, mirror, previous, query, subjects } = this.#options;
    const found = await this.#find();
    if (found.length === 0 && !this.#failed && !isSearch(query))
      merger.report({ type: 'empty', message: `no output: ${previous ? noneGone : 'there are no instances'}` });
    for (const entry of found) this.#begin(entry, query);
    // An instance that appears later is read from its first line, so `since` and `tail` do not apply.
    const queryForNewInstances = { follow: true, ...(query.grep !== undefined && { grep: query.grep }) };
    const readNewInstances = (): void => {
      for (const instance of this.#currentInstances()) this.#begin(instance, queryForNewInstances);
    };
    const changes = query.follow && !previous ? mirror.onChange(readNewInstances) : undefined;
    const stopped = whenAborted(context.signal);
    const isEndless = changes && subjects.some(({ kind }) => isServiceOrStack(kind));
    await Promise.race([stopped, isEndless ? stopped : this.#waitForAllReads()]);
    changes?.cancel();
    if (isSearch(query) && !this.#hasLines && !this.#failed && !context.signal.aborted)
      merger.report({ type: 'empty', message: noneFound });
    return !this.#failed;
  }

  /** Waits until all reads have ended, including those that begin meanwhile. */
  async #waitForAllReads(): Promise<void> {
    for (let count = -1; count !== this.#reading.size;) {
      count = this.#reading.size;
      await Promise.all(this.#reading.values());
    }
  }

  /** Returns the current instances of the subjects. */
  #currentInstances(): ServiceInstance[] {
    const { context, mirror, subjects } = this.#options;
    const instancesOf = (...ids: string[]): ServiceInstance[] =>
      mirroredEntries(context.clusterId, mirror, 'instance', ...ids).map(({ record }) => record);
    // This runs for each change in the cluster, so a stack parses only its own instances.
    const stackInstances = [...this.#servicesByStack().values()].flat().flatMap((name) => instancesOf(name));
    if (subjects.every(({ kind }) => kind === 'stack')) return stackInstances;
    return [
      ...stackInstances,
      ...instancesOf().filter((instance) => subjectKeysOf(instance).some((key) => this.#subjectKeys.has(key))),
    ];
  }

  /** Returns the names of the present services of each selected stack. */
  #servicesByStack(): Map<string, string[]> {
    const { context, mirror } = this.#options;
    const services = mirroredEntries(context.clusterId, mirror, 'service').map(({ record }) => record);
    const byStack = Map.groupBy(
      services.filter((service) => !isOneOff(service)),
      ({ stack = '' }) => stack,
    );
    const selected = [...byStack].filter(
      ([name]) => name && this.#subjectKeys.has(subjectKey({ kind: 'stack', name })),
    );
    return new Map(selected.map(([stack, members]) => [stack, members.map(({ name }) => name)]));
  }

  /**
   * Finds what to read for all subjects: their current instances, the tasks of job runs, and the daemons of nodes.
   * Agents are asked for deleted instances with `previous`, for a search, and for a name without a current instance.
   */
  async #find(): Promise<Found[]> {
    const { agents, context, previous, query, subjects } = this.#options;
    const current = previous ? [] : this.#currentInstances();
    const keysWithInstances = new Set(current.flatMap(subjectKeysOf));
    const servicesByStack = this.#servicesByStack();
    const subjectsOfDeleted: NamedSubject[] = [];
    const findOthers = async (subject: LogSubject): Promise<PlacedInstance[]> => {
      if (subject.kind === 'job-run')
        return tasksOf(recordIn(await readExisting(context, 'job-run', [subject.service, subject.run])));
      const { kind, name } = subject;
      if (kind === 'node') {
        await findRecords(context, 'node', [name]);
        const programs = await agents.goneInstances(name, ownPrograms, context.signal);
        return programs.map(({ instance_id, service }) => ({ service, instance_id, node_id: name }));
      }
      if (isServiceOrStack(kind) ? previous || isSearch(query) : !keysWithInstances.has(subjectKey(subject))) {
        subjectsOfDeleted.push(subject);
        return [];
      }
      const services = kind === 'stack' ? (servicesByStack.get(name) ?? []) : kind === 'service' ? [name] : [];
      const servicesWithoutInstances = services.filter(
        (service) => !keysWithInstances.has(subjectKey({ kind: 'service', name: service })),
      );
      return (
        await Promise.all(servicesWithoutInstances.map((service) => readEntries(context, 'job-run', [service])))
      ).flatMap((runs) => tasksOf(oldestFirst(runs).at(-1)));
    };
    const others = await Promise.all(subjects.map(findOthers));
    return [
      ...current,
      ...others.flat(),
      ...(subjectsOfDeleted.length === 0 ? [] : await this.#findGone(subjectsOfDeleted)),
    ];
  }

  /** Finds the deleted instances with output in the query's range. Throws `not_found` for a name that nothing has. */
  async #findGone(subjects: readonly NamedSubject[]): Promise<Found[]> {
    const { agents, context, merger, mirror, query } = this.#options;
    // No instance has another name, and one invalid name would fail the request for all.
    const names = subjects
      .filter(({ name }) => /^[a-z0-9][a-z0-9-]{0,62}$/.test(name))
      .map(({ kind, name }) => (kind === 'stack' ? `stack/${name}` : name));
    const { gone, unanswered } = await findGone(context, agents, names);
    for (const node of unanswered) merger.report({ type: 'unanswered', ...node });
    for (const { kind, name } of subjects) {
      // An instance has only one node, but each node may have instances of a service.
      if (!isServiceOrStack(kind) && gone.some(({ instance_id: id }) => id === name)) continue;
      this.#failed ||= unanswered.length > 0;
      if (
        unanswered.length > 0 ||
        isServiceOrStack(kind) ||
        context.signal.aborted ||
        gone.some(({ service }) => service === name)
      )
        continue;
      const known = [...mirror.entries(prefixOf(context.clusterId, 'instance'))].flatMap(
        (kv) => parseEntry(context.clusterId, kv) ?? [],
      );
      if (kind === 'instance') throw notFound(context, 'instance', [name], known);
      throw notFound(context, 'service', [name], [...(await listKind(context, 'service')), ...known]);
    }
    const { sinceMs = 0, untilMs = Infinity } = query;
    return gone.filter(
      (instance) =>
        (parseTimestamp(instance.ended_at) ?? 0) >= sinceMs && (parseTimestamp(instance.started_at) ?? 0) <= untilMs,
    );
  }

  /**
   * Starts to read the output of an instance in the background, unless that is under way. A failure becomes an event.
   */
  #begin({ instance_id, node_id, service, stack, started_at: startedAt }: Found, query: LogQuery): void {
    const { after, context, merger } = this.#options;
    const instance = { service, instance_id, node_id };
    const key = keyOf(context.clusterId, 'instance', service, instance_id);
    const readId = `${node_id} ${key}`;
    if (this.#reading.has(readId)) return;
    merger.report({ type: 'instance', ...instance, merged: this.#isMerged });
    const source = merger.open(instance, after !== undefined);
    const position = after && Object.hasOwn(after, instance_id) ? after[instance_id] : undefined;
    const fail = (thrown: unknown): void => {
      this.#failed = true;
      merger.report({ type: 'failed', ...instance, message: `${instance_id}: ${asPhotonError(thrown).explain()}` });
    };
    const initialQuery = position === undefined ? query : continued(query, position);
    const read = async (): Promise<void> => {
      // Only a deleted instance has `startedAt`.
      if (startedAt === undefined) return this.#read(instance, key, initialQuery, source);
      // A job can have thousands of previous instances, and an agent serves few requests at once.
      await source.waitUntil(parseTimestamp(startedAt) ?? 0);
      const addOpenRequests = (change: number): void =>
        void this.#openRequestsByNode.set(node_id, (this.#openRequestsByNode.get(node_id) ?? 0) + change);
      if (this.#openRequestsByNode.get(node_id) === maxOpen)
        throw new PhotonError('too_many_requests', `${node_id} has more than ${maxOpen} instances of this time`, {
          next: 'Select fewer services',
        });
      addOpenRequests(1);
      const archived: LogQuery = {
        ...initialQuery,
        follow: false,
        archived: true,
        ...(stack !== undefined && { stack }),
      };
      return this.#read(instance, key, archived, source).finally(() => addOpenRequests(-1));
    };
    this.#reading.set(readId, read().catch(fail).finally(source.close));
  }

  /**
   * Passes the output of an instance to the merger. With `follow`, it reconnects until the instance is deleted and read
   * to its end.
   */
  async #read(instance: PlacedInstance, key: string, initialQuery: LogQuery, source: MergerInput): Promise<void> {
    const { agents, context, merger, mirror } = this.#options;
    const { clock, signal } = context;
    let query = initialQuery;
    let failingSinceMs: number | undefined;
    while (!signal.aborted) {
      // Checked before the request: only one that begins after the record's deletion gets the last lines.
      const isGone = !mirror.get(key);
      let mayHaveMore = false;
      // If the agent stays silent, `source.live` lets the lines of other instances pass this one.
      let cancelSilenceTimer = clock.deadline(maxSilentMs, source.live);
      try {
        for await (const items of agents.logs(instance, query, signal)) {
          cancelSilenceTimer();
          for (const item of items) {
            await source.put(item);
            if (signal.aborted) return;
            if (!('at' in item)) continue;
            mayHaveMore = this.#hasLines = true;
            query = continued(query, item.at);
          }
          cancelSilenceTimer = clock.deadline(maxSilentMs, source.live);
        }
        failingSinceMs = undefined;
      } catch (thrown) {
        const { code, message } = asPhotonError(thrown);
        if (signal.aborted || (code === 'not_found' && !query.follow)) return;
        if (!query.follow || !(temporary.has(code) || code === 'not_found')) throw thrown;
        if (temporary.has(code)) {
          if (failingSinceMs === undefined)
            merger.report({ type: 'retrying', ...instance, message: `${instance.instance_id}: ${message}; retrying` });
          failingSinceMs ??= clock.monotonic();
          mayHaveMore = clock.monotonic() - failingSinceMs < patienceMs;
        }
      } finally {
        cancelSilenceTimer();
      }
      if (!query.follow || (isGone && !mayHaveMore)) return;
      source.live();
      await clock.sleep(retryDelayMs, signal).catch(() => undefined);
    }
  }
}

/** Checks whether a subject of this kind outlives its instances. */
function isServiceOrStack(kind: LogSubject['kind']): boolean {
  return kind === 'service' || kind === 'stack';
}

function isSearch({ grep, sinceMs, untilMs }: LogQuery): boolean {
  return (grep ?? sinceMs ?? untilMs) !== undefined;
}

/** Returns the query that continues after a position in the output. */
function continued({ sinceMs: _since, tail: _tail, ...rest }: LogQuery, after: string): LogQuery {
  return { ...rest, after };
}

/** Returns the last attempts of a run's tasks, even if they have ended. */
function tasksOf(run: JobRun | undefined): PlacedInstance[] {
  const { service = '', tasks = [] } = run ?? {};
  return tasks.flatMap(({ instance_id, node_id }) =>
    instance_id === undefined || node_id === undefined ? [] : [{ service, instance_id, node_id }],
  );
}
