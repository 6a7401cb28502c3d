// Copies events, deployments and audited changes from the store into the controller's event log, and records problems there.
// Every controller does so, leader or not.
// Guarantees: what the store still has is copied after a restart or a failed write. A longer absence is recorded as a gap. While the store
// is unreachable, no problem ends.
// Callers must: call `close`.
import { clusterPrefix, keyOf, leaderKey, parseKey, prefixOf } from '#model/core/keys.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import { deploymentEvents, eventOfAct, type ListedEvent, markEvent } from '#plan/explain/past-events.ts';
import type { ProblemFacts } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { ClusterPorts, KeyValue, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { getRecord } from '#store/read.ts';
import { factsOf, parseOnce } from '#controller/alerts/problem-facts.ts';
import { type EventLog, eventsPerWrite, type SourcedEvent } from './event-log.ts';

export interface CopierOptions extends ClusterPorts {
  eventLog: EventLog;
  /** Of all the cluster's keys. */
  mirror: Pick<Mirror, 'entries' | 'get' | 'onChange' | 'state'>;
  inspect: () => Promise<ProblemFacts['access']>;
}

const roundMs = 10_000;
const roundsPerInspection = 6;
/** Shorter than the pause after which the dashboard asks about a change. */
const gatherMs = 50;
const upkeepMs = 3_600_000;
/** Of each audit chain, after an absence. */
const mostActs = 2000;

export class EventCopier {
  readonly #options: CopierOptions;
  readonly #heads: Mirror;
  readonly #timers: Timer[];
  readonly #turns = new KeyedMutex();
  /** The keys that have changed since they were copied. */
  readonly #pending = new Set<string>();
  #gathering: Timer | undefined;
  #round: Promise<void> | undefined;
  #access: ProblemFacts['access'];
  #rounds = 0;
  #isFailing = false;

  constructor(options: CopierOptions) {
    const { clock, clusterId, mirror, store } = options;
    this.#options = options;
    this.#heads = openMirror(store, [prefixOf(clusterId, 'audit-head')], options);
    for (const kv of mirror.entries(clusterPrefix(clusterId))) this.#note(kv.key, kv);
    this.#timers = [
      mirror.onChange(({ changes }) => changes.forEach(({ after, key }) => this.#note(key, after))),
      repeat(clock, roundMs, 'event_log', () => (this.#round ??= this.#runRound().finally(() => (this.#round = undefined)))),
    ];
  }

  /** Copies the remaining events. */
  async close(): Promise<void> {
    for (const timer of [...this.#timers, this.#gathering]) timer?.cancel();
    this.#timers.length = 0;
    this.#heads.close();
    await this.#attempt(() => this.#copyEvents());
  }

  #note(key: string, kv: KeyValue | undefined): void {
    const kind = parseKey(this.#options.clusterId, key)?.kind;
    if (!kv || (kind !== 'event' && kind !== 'stack')) return void this.#pending.delete(key);
    this.#pending.add(key);
    if (this.#isFailing) return;
    this.#gathering ??= this.#options.clock.after(gatherMs, () => {
      this.#gathering = undefined;
      void this.#attempt(() => this.#copyEvents());
    });
  }

  /** Runs one piece of work at a time, and logs the first of several failures. */
  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await this.#turns.take('log', work);
      this.#isFailing = false;
    } catch (err) {
      if (!this.#isFailing) this.#options.log.warn({ err }, 'could not save past events and problems; retrying');
      this.#isFailing = true;
    }
  }

  /** Asks the store outside a turn: neither new events nor `close` wait for a slow one. */
  async #runRound(): Promise<void> {
    const { clock, clusterId, eventLog, inspect, log, mirror } = this.#options;
    if (mirror.state() !== 'live') return;
    if (this.#rounds++ % roundsPerInspection === 0) this.#access = await inspect().catch(() => this.#access);
    const acts = await this.#readActs().catch((err: unknown) => log.debug({ err }, 'could not read the audit log; retrying'));
    if (this.#timers.length === 0) return;
    await this.#attempt(async () => {
      await this.#upkeep();
      await this.#copyEvents();
      if (acts && Object.keys(acts.positions).length > 0) await eventLog.add(acts.events, acts.positions);
      const facts = factsOf(clusterId, mirror, {
        leader: mirror.get(leaderKey(clusterId))?.value,
        nowMs: clock.now(),
        access: this.#access,
      });
      await eventLog.setProblems(findProblems(facts).filter(({ severity }) => severity !== 'notice'));
    });
  }

  #record<K extends Kind>(kind: K, key: string): RecordByKind[K] | undefined {
    const kv = this.#options.mirror.get(key);
    const parsed = kv && parseOnce(this.#options.clusterId, kv);
    return parsed && validRecordsOf([parsed], kind)[0];
  }

  /** Returns a service, and its stack. A deleted one stays with its stack. */
  #find(name: string) {
    const service = this.#record('service', keyOf(this.#options.clusterId, 'service', name));
    return { service, stack: service ? service.stack : this.#options.eventLog.lastStackOf(name) };
  }

  #withStack(event: ListedEvent): ListedEvent {
    const name = event.kind === 'service' ? event.id : event.service;
    const stack = name === undefined ? undefined : this.#find(name).stack;
    return stack === undefined ? event : { ...event, stack };
  }

  #eventsOf(key: string): SourcedEvent[] {
    const [event, stack] = [this.#record('event', key), this.#record('stack', key)];
    if (stack) return deploymentEvents(stack).map((one) => ({ key: `${key}/${one.first_at}`, event: one }));
    const node = parseKey(this.#options.clusterId, key)?.ids['node_id'];
    return event ? [{ key, node, event: this.#withStack(markEvent(event, node)) }] : [];
  }

  async #copyEvents(): Promise<void> {
    // A node that keeps writing must not keep this turn.
    for (const keys = [...this.#pending]; keys.length > 0; ) {
      const [taken, events]: [string[], SourcedEvent[]] = [[], []];
      for (const key of keys) {
        taken.push(key);
        if (events.push(...this.#eventsOf(key)) >= eventsPerWrite) break;
      }
      for (const key of keys.splice(0, taken.length)) this.#pending.delete(key);
      await this.#options.eventLog.add(events).catch((thrown: unknown) => {
        for (const key of taken) this.#pending.add(key);
        throw thrown;
      });
    }
  }

  /** Reads the next audit records of each chain, as far as one write takes their events. */
  async #readActs(): Promise<{ events: SourcedEvent[]; positions: Record<string, number> }> {
    const { clusterId, eventLog } = this.#options;
    const [events, positions]: [SourcedEvent[], Record<string, number>] = [[], {}];
    const heads = [...this.#heads.entries(prefixOf(clusterId, 'audit-head'))].flatMap((kv) => parseOnce(clusterId, kv) ?? []);
    for (const { seq: newest, writer } of validRecordsOf(heads, 'audit-head')) {
      // A restored store has an earlier end.
      const read = Math.min(eventLog.position(writer) ?? 0, Number(newest));
      if (read < (eventLog.position(writer) ?? 0)) positions[writer] = read;
      for (let seq = Math.max(read, Number(newest) - mostActs) + 1; seq <= Number(newest) && events.length < eventsPerWrite; seq++) {
        const act = await getRecord(this.#options, 'audit-record', writer, String(seq).padStart(10, '0'));
        const { service, stack = '' } = act?.subject.startsWith('service/') ? this.#find(act.subject.slice('service/'.length)) : {};
        const event = act && eventOfAct(act, service, this.#record('stack', prefixOf(clusterId, 'stack') + stack));
        if (event) events.push({ key: `audit/${writer}/${seq}`, event: this.#withStack(event) });
        positions[writer] = seq;
      }
    }
    return { events, positions };
  }

  /** Once an hour, notes that this controller is copying, and deletes old entries. */
  async #upkeep(): Promise<void> {
    const { clock, clusterId, eventLog } = this.#options;
    const [nowMs, aliveMs, meta] = [clock.now(), eventLog.position('alive'), this.#record('cluster', keyOf(clusterId, 'cluster'))];
    if (aliveMs !== undefined && Math.abs(nowMs - aliveMs) < upkeepMs) return;
    const fromMs = aliveMs ?? parseTimestamp(meta?.created_at ?? '') ?? nowMs;
    const toMs = nowMs - Math.max(1000 * timingsOf(meta).events_ttl_s, aliveMs === undefined ? 0 : 2 * upkeepMs);
    const times = { count: 1, first_at: timestamp(fromMs), last_at: timestamp(toMs) };
    const event = { kind: 'cluster', id: clusterId, ...explain('history_gap'), ...times, mark: 'gap' } as const;
    await eventLog.add(fromMs < toMs ? [{ key: `gap/${fromMs}`, event }] : [], { alive: nowMs });
    // A gap may be a wrong clock, which has an hour to be corrected.
    if (fromMs >= toMs) await eventLog.expire();
  }
}
