// Copies events, deployments and audited changes from the store into the controller's event log, and records problems
// there.
// Every controller does so, leader or not.
// Guarantees: what the store still has is copied after a restart or a failed write. More than 10 minutes without a
// complete round are recorded as a gap. While the store is unreachable, that is a problem, and no other one ends.
// Callers must: call `close`.
import { clusterPrefix, keyOf, leaderKey, parseKey, prefixOf } from '#model/core/keys.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import type { SourcedEvent } from '#plan/explain/past-entries.ts';
import {
  deploymentEvent,
  eventOfAct,
  gapEvent,
  type ListedEvent,
  markEvent,
  storeOutage,
} from '#plan/explain/past-events.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { mirroredHistory } from '#ops/store/mirrored-records.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { ClusterPorts, KeyValue, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { factsOf, parseOnce } from '#controller/alerts/problem-facts.ts';
import type { EventLog } from './event-log.ts';

export interface CopierOptions extends ClusterPorts {
  eventLog: EventLog;
  /** Of all the cluster's keys. */
  mirror: Pick<Mirror, 'entries' | 'get' | 'onChange' | 'state'>;
  inspect: () => Promise<ProblemFacts['access']>;
  /** Has a time limit. */
  findProblems?: typeof findProblems;
}

const roundMs = 10_000;
const roundsPerInspection = 6;
/** Shorter than the pause after which the dashboard asks about a change. */
const gatherMs = 50;
const aliveEveryMs = 300_000;
const roundsPerExpiry = 360;
/** Of each audit chain, after an absence. */
const maxActs = 2000;

export class EventCopier {
  readonly #options: CopierOptions;
  readonly #heads: Mirror;
  readonly #timers: Timer[];
  readonly #mutex = new KeyedMutex();
  /** By key: what has changed since it was copied. */
  readonly #pending = new Map<string, KeyValue>();
  #gathering: Timer | undefined;
  #round: Promise<void> | undefined;
  #access: ProblemFacts['access'];
  #rounds = 0;
  #wasLive = true;
  #isFailing = false;

  constructor(options: CopierOptions) {
    const { clock, clusterId, mirror, store } = options;
    this.#options = options;
    this.#heads = openMirror(store, [prefixOf(clusterId, 'audit-head')], options);
    for (const kv of mirror.entries(clusterPrefix(clusterId))) this.#queueChange(kv.key, kv);
    this.#timers = [
      mirror.onChange(({ changes }) => changes.forEach(({ after, key }) => this.#queueChange(key, after))),
      repeat(
        clock,
        roundMs,
        'event_log',
        () => (this.#round ??= this.#runRound().finally(() => (this.#round = undefined))),
      ),
    ];
  }

  /** Copies the remaining events. */
  async close(): Promise<void> {
    for (const timer of [...this.#timers, this.#gathering]) timer?.cancel();
    this.#timers.length = 0;
    this.#heads.close();
    await this.#attempt(() => this.#copyEvents());
  }

  #queueChange(key: string, kv: KeyValue | undefined): void {
    const kind = parseKey(this.#options.clusterId, key)?.kind;
    if (kv && (kind === 'event' || kind === 'deployment-status')) this.#pending.set(key, kv);
    else return void this.#pending.delete(key);
    if (this.#isFailing) return;
    this.#gathering ??= this.#options.clock.after(gatherMs, () => {
      this.#gathering = undefined;
      void this.#attempt(() => this.#copyEvents());
    });
  }

  /** Runs one piece of work at a time, and logs the first of several failures. */
  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await this.#mutex.take('log', work);
      this.#isFailing = false;
    } catch (err) {
      if (!this.#isFailing) this.#options.log.warn({ err }, 'could not save past events and problems; retrying');
      this.#isFailing = true;
    }
  }

  /**
   * Copies new events and audit records to the event log, updates the open problems, and now and then deletes old
   * entries. From the second round without the store, it only records the outage. It reads the store outside the mutex,
   * so that neither new events nor `close` wait for a slow one.
   */
  async #runRound(): Promise<void> {
    const { clock, clusterId, eventLog, inspect, log, mirror } = this.#options;
    const wasLive = this.#wasLive;
    this.#wasLive = mirror.state() === 'live';
    if (!this.#wasLive)
      return wasLive ? undefined : this.#attempt(() => eventLog.setProblems([storeOutage], { isPartial: true }));
    if (this.#rounds++ % roundsPerInspection === 0) this.#access = await inspect().catch(() => this.#access);
    const acts = await this.#readActs().catch((err: unknown) =>
      log.debug({ err }, 'could not read the audit log; retrying'),
    );
    // The copier was closed meanwhile.
    if (this.#timers.length === 0) return;
    await this.#attempt(async () => {
      await this.#copyEvents();
      if (acts) await eventLog.add(acts.events, acts.positions);
      const leader = mirror.get(leaderKey(clusterId))?.value;
      const facts = factsOf(clusterId, mirror, { leader, nowMs: clock.now(), access: this.#access });
      const problems = (this.#options.findProblems ?? findProblems)(facts);
      await eventLog.setProblems(problems.filter(({ severity }) => severity !== 'notice'));
      await this.#noteAlive();
      if (this.#rounds % roundsPerExpiry === roundsPerExpiry - 1) await eventLog.expire();
    });
  }

  #parse<K extends Kind>(kind: K, kv: KeyValue | undefined): RecordByKind[K] | undefined {
    const parsed = kv && parseOnce(this.#options.clusterId, kv);
    return parsed && validRecordsOf([parsed], kind)[0];
  }

  /**
   * Returns the service that had a name when `source` was written, and its stack. A deleted one stays with its stack.
   */
  #findService(name: string, source: KeyValue) {
    const { clusterId, eventLog, mirror } = this.#options;
    const kv = mirror.get(keyOf(clusterId, 'service', name));
    // An earlier service of this name may have been in another stack.
    if (kv && kv.createRevision > source.modRevision) return {};
    const service = this.#parse('service', kv);
    return { service, stack: service ? service.stack : eventLog.lastStackOf(name) };
  }

  #withStack(event: ListedEvent, source: KeyValue): ListedEvent {
    const name = event.kind === 'service' ? event.id : event.service;
    const stack = name === undefined ? undefined : this.#findService(name, source).stack;
    return stack === undefined ? event : { ...event, stack };
  }

  /** Returns the events in a key of the store: a node's event, or the state of a deployment. */
  #eventsOf(kv: KeyValue): SourcedEvent[] {
    const { clusterId, mirror } = this.#options;
    const event = this.#parse('event', kv);
    const status = this.#parse('deployment-status', kv);
    const history = status ? mirroredHistory(clusterId, mirror, status.stack) : [];
    const deployment = history.find(({ number }) => number === status?.number);
    if (deployment) {
      const key = `${keyOf(clusterId, 'stack', deployment.stack)}/${deployment.created_at}`;
      return [{ key, event: deploymentEvent(deployment) }];
    }

    const node = parseKey(this.#options.clusterId, kv.key)?.ids['node_id'];
    if (!event) return [];
    const { service } = event.service === undefined ? {} : this.#findService(event.service, kv);
    return [{ key: kv.key, node, event: this.#withStack(markEvent(event, node, service), kv) }];
  }

  async #copyEvents(): Promise<void> {
    const taken = [...this.#pending.values()];
    await this.#options.eventLog.add(taken.flatMap((kv) => this.#eventsOf(kv)));
    for (const kv of taken) if (this.#pending.get(kv.key) === kv) this.#pending.delete(kv.key);
  }

  /**
   * Reads the audit records that are not copied yet, at most `maxActs` of each writer's chain. Returns them as events,
   * with the new position of each chain.
   */
  async #readActs(): Promise<{ events: SourcedEvent[]; positions: Record<string, number> }> {
    const { clusterId, eventLog, mirror, store } = this.#options;
    const events: SourcedEvent[] = [];
    const positions: Record<string, number> = {};
    const heads = [...this.#heads.entries(prefixOf(clusterId, 'audit-head'))].flatMap(
      (kv) => this.#parse('audit-head', kv) ?? [],
    );
    for (const { seq: headSeq, writer } of heads) {
      const copiedPosition = eventLog.position(writer) ?? 0;
      // A restored store has an earlier end.
      if (copiedPosition !== Number(headSeq)) positions[writer] = Number(headSeq);
      for (let seq = Math.max(copiedPosition, Number(headSeq) - maxActs) + 1; seq <= Number(headSeq); seq++) {
        const { kv } = await store.get(keyOf(clusterId, 'audit-record', writer, String(seq).padStart(10, '0')));
        const act = this.#parse('audit-record', kv);
        if (!kv || !act) continue;
        const { service, stack = '' } = act.subject.startsWith('service/')
          ? this.#findService(act.subject.slice('service/'.length), kv)
          : {};
        const event = eventOfAct(act, service, stack === '' ? [] : mirroredHistory(clusterId, mirror, stack));
        if (event) events.push({ key: `audit/${writer}/${seq}`, event: this.#withStack(event, kv) });
      }
    }
    return { events, positions };
  }

  /** Saves the time of a complete round, and the gap before it. */
  async #noteAlive(): Promise<void> {
    const { clock, clusterId, eventLog, mirror } = this.#options;
    const nowMs = clock.now();
    const aliveMs = eventLog.position('alive');
    if (aliveMs !== undefined && Math.abs(nowMs - aliveMs) < aliveEveryMs) return;
    const meta = this.#parse('cluster', mirror.get(keyOf(clusterId, 'cluster')));
    const fromMs = aliveMs ?? parseTimestamp(meta?.created_at ?? '') ?? nowMs;
    const isGap = nowMs - fromMs > 2 * aliveEveryMs;
    await eventLog.add(isGap ? [{ key: `gap/${fromMs}`, event: gapEvent(clusterId, fromMs, nowMs) }] : [], {
      alive: nowMs,
    });
  }
}
