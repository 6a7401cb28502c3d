// The leading controller sends the alerts or the heartbeats of each channel.
// Guarantees: an alert is in the store before it is sent, so the next leader repeats an unconfirmed one with the same
// id. Only while the store is full or frozen does the state stay in memory. A slow channel delays no other. Without a
// channel, no record is parsed. A heartbeat is sent only while an alert could be.
// Callers must: call `close`.
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { AlertChannel, AlertState } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { alertSecret } from '#model/secrets/secrets.ts';
import {
  afterAttempt,
  afterHeartbeat,
  type Alert,
  alertCheckEveryMs,
  type AlertMemory,
  isHeartbeatDue,
  nextAlert,
  planAlert,
  withoutClones,
  retryPauseMs,
  testAlert,
  withoutTexts,
} from '#plan/explain/problems/alerts.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import type { ClusterPorts, Guard, KeyValue, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { commitOne } from '#store/commit.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { factsOf } from './problem-facts.ts';
import type { Delivery } from './send.ts';

/** A controller that leads, and has a live copy of the cluster. */
export interface Lead {
  /** The same object until the lead ends. */
  term: object;
  /** Undefined while the store is not trusted. */
  fence: Guard | undefined;
  entries(prefix: string): Iterable<KeyValue>;
}

export interface AlertsOptions extends ClusterPorts {
  vault: Pick<Vault, 'value'> | undefined;
  lead(): Lead | undefined;
  /** Has a time limit. */
  findProblems?: typeof findProblems;
  inspect(): Promise<ProblemFacts['access']>;
  send(delivery: Delivery): Promise<string | undefined>;
}

/** One channel during one term. */
interface Progress {
  term: object;
  memory: AlertMemory;
  state: AlertState;
  saved: { state: AlertState; modRevision: number };
  failures: number;
  attemptMs: number;
}

export class Alerts {
  readonly #options: AlertsOptions;
  readonly #timer: Timer;
  readonly #progress = new Map<string, Progress>();
  readonly #running = new Map<string, Promise<void>>();
  #access: ProblemFacts['access'];

  constructor(options: AlertsOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, alertCheckEveryMs, 'alerts', () =>
      this.#startUnlessRunning('', () => this.#round()),
    );
  }

  /** Waits until running attempts are recorded. */
  async close(): Promise<void> {
    this.#timer.cancel();
    while (this.#running.size > 0) await Promise.all(this.#running.values());
  }

  #startUnlessRunning(name: string, work: () => Promise<void>): void {
    if (this.#running.has(name)) return;
    const running = work()
      .catch((err: unknown) => this.#options.log.warn({ err, channel: name }, 'could not check for alerts; retrying'))
      .finally(() => this.#running.delete(name));
    this.#running.set(name, running);
  }

  /**
   * Sends the due alerts and heartbeats of each channel, and deletes the state of deleted channels. Only the leader
   * does.
   */
  async #round(): Promise<void> {
    const { clock, clusterId, store } = this.#options;
    const lead = this.#options.lead();
    if (!lead) return;
    const entriesByName = (kind: 'alert-channel' | 'alert-state'): Map<string, KeyValue> =>
      new Map(
        [...lead.entries(prefixOf(clusterId, kind))].map((kv) => [kv.key.slice(prefixOf(clusterId, kind).length), kv]),
      );
    const channels = entriesByName('alert-channel');
    for (const name of this.#progress.keys()) if (!channels.has(name)) this.#progress.delete(name);
    for (const [name, { key, modRevision }] of entriesByName('alert-state'))
      if (!channels.has(name) && lead.fence)
        await commitOne(store, { writes: [{ key, expect: modRevision }] }, lead.fence);
    if (channels.size === 0) return;
    // Without an answer, a full store does not count as repaired.
    this.#access = await this.#options.inspect().catch(() => this.#access);
    const facts = factsOf(clusterId, lead, { leader: 'this', nowMs: clock.now(), access: this.#access });
    const problems = withoutClones(
      (this.#options.findProblems ?? findProblems)(facts),
      validRecordsOf(facts.all, 'stack'),
    );
    for (const channel of validRecordsOf(facts.all, 'alert-channel'))
      this.#startUnlessRunning(channel.name, async () => {
        const known = this.#progress.get(channel.name);
        const progress = known?.term === lead.term ? known : await this.#load(lead.term, channel.name);
        if (channel.format === 'heartbeat') await this.#sendHeartbeat(progress, channel);
        else await this.#sendAlerts(progress, channel, problems);
      });
  }

  /** Sends a channel's heartbeat if one is due and the store responds, and records the attempt. */
  async #sendHeartbeat(progress: Progress, channel: AlertChannel): Promise<void> {
    const { clock, clusterId, log, random, store } = this.#options;
    const monotonicMs = clock.monotonic();
    if (!isHeartbeatDue(channel, progress.state, monotonicMs - progress.attemptMs, progress.failures)) return;
    // The leader's copy of the cluster still counts as live for a while if the store hangs.
    await store.get(keyOf(clusterId, 'alert-channel', channel.name));

    const problem = await this.#send(channel, testAlert(random.hex(16), clock.now()));
    if (problem !== undefined) log.warn({ channel: channel.name }, `could not send a heartbeat: ${problem}`);
    progress.state = afterHeartbeat(channel, progress.state, problem, clock.now());
    await this.#recordAttempt(progress, problem, monotonicMs);
  }

  /** Plans the alert of a channel for the current problems, sends it if one is due, and records the attempt. */
  async #sendAlerts(progress: Progress, channel: AlertChannel, problems: readonly ClusterProblem[]): Promise<void> {
    const { clock, log, random } = this.#options;
    const nowMs = clock.now();
    const monotonicMs = clock.monotonic();
    Object.assign(progress, planAlert({ ...progress, channel, problems, nowMs, monotonicMs, id: random.hex(16) }));
    if (!(await this.#save(progress))) return;
    const alert = nextAlert(
      channel,
      progress.state,
      monotonicMs - progress.attemptMs >= retryPauseMs(progress.failures),
      nowMs,
    );
    if (!alert) return;
    let problem = await this.#send(channel, alert);
    const alertWithoutTexts = problem !== undefined && withoutTexts(alert, progress.failures);
    if (alertWithoutTexts) problem = await this.#send(channel, alertWithoutTexts);
    if (problem === undefined) log.info({ channel: channel.name, id: alert.id }, 'sent an alert');
    else log.warn({ channel: channel.name, id: alert.id }, `could not send an alert: ${problem}`);
    progress.state = afterAttempt(progress.state, alert, problem, clock.now());
    await this.#recordAttempt(progress, problem, monotonicMs);
  }

  async #recordAttempt(progress: Progress, problem: string | undefined, monotonicMs: number): Promise<void> {
    progress.failures = problem === undefined ? 0 : progress.failures + 1;
    progress.attemptMs = monotonicMs;
    await this.#save(progress);
  }

  /** Loads the state of a channel. An invalid one is replaced: an alert too many is better than none. */
  async #load(term: object, name: string): Promise<Progress> {
    const { clock, clusterId, store } = this.#options;
    const { kv } = await store.get(keyOf(clusterId, 'alert-state', name));
    const state = parseRecord(clusterId, 'alert-state', kv) ?? { name, open: [] };
    const memory = { startMs: clock.monotonic(), seen: new Map() };
    const progress = {
      term,
      memory,
      state,
      saved: { state, modRevision: kv?.modRevision ?? 0 },
      failures: 0,
      attemptMs: Number.NEGATIVE_INFINITY,
    };
    this.#progress.set(name, progress);
    return progress;
  }

  /**
   * Saves a channel's state, and returns whether this controller may send its alerts: not after it has lost the lead or
   * the write was refused. While the store is untrusted (no `fence`) or full, nothing is saved, and it may still send.
   */
  async #save(progress: Progress): Promise<boolean> {
    const { clusterId, store } = this.#options;
    const { saved, state, term } = progress;
    const lead = this.#options.lead();
    if (lead?.term !== term) return false;
    if (!lead.fence || sameJson(state, saved.state)) return true;
    const write = {
      key: keyOf(clusterId, 'alert-state', state.name),
      expect: saved.modRevision,
      value: encodeRecord(state),
    };
    const outcome = await commitOne(store, { writes: [write] }, lead.fence);
    if (outcome.status === 'failed') {
      if (outcome.error.code === 'store_full') return true;
      throw outcome.error;
    }
    if (outcome.status === 'done') progress.saved = { state, modRevision: outcome.revision };
    else this.#progress.delete(state.name);
    return outcome.status === 'done';
  }

  /** Sends an alert to the channel's URL from the vault. Returns why that failed, or undefined. */
  async #send(channel: AlertChannel, alert: Alert): Promise<string | undefined> {
    const { clusterId, vault } = this.#options;
    if (!vault) return 'the leading controller has no CA directory, so it cannot read the URL';
    try {
      const url = String(await vault.value({ ...alertSecret(channel.name), version: channel.url_version }));
      return await this.#options.send({ clusterId, channel, url, alert });
    } catch (thrown) {
      return `could not read its URL: ${asPhotonError(thrown).message}`;
    }
  }
}
