// The leading controller carries out the deployments of all stacks, one step at a time for each (ADR 55).
// Guarantees: a slow stack delays no other. A step that the records no longer ask for is ended before the next begins.
// Callers must: call `close`.
import type { Lead } from '#controller/alerts/alerts.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import { firstFormatWithDeployments, type KeptDeployment, statusBytesPerMs } from '#model/stacks/deployments.ts';
import { oldestFormat } from '#model/store/format.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { takeStep } from '#ops/stacks/carry-out.ts';
import { mirroredEntries, mirroredEntry, mirroredHistory } from '#ops/store/mirrored-records.ts';
import type { Principal } from '#plan/access/principal.ts';
import { afterFailure, type Backoff, type BackoffRule } from '#plan/core/backoff.ts';
import { type DeploymentStep, nextStep, storableStatus } from '#plan/stacks/deployment-steps.ts';
import { convertHistory } from '#plan/stacks/format-3.ts';
import type { ClusterPorts, Guard, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { commitOne, type Write } from '#store/commit.ts';
import type { Mirror } from '#store/mirror.ts';

export interface DeploymentsOptions extends ClusterPorts {
  lead(): Lead | undefined;
  /** Of all the cluster's keys. */
  mirror: Pick<Mirror, 'entries' | 'get' | 'onChange'>;
  contextOf(principal: Principal, signal: AbortSignal): SecretsContext;
}

/** `subject`: changes with the records on which the work was decided. */
interface Work {
  subject: string;
  run(signal: AbortSignal): Promise<void>;
}

interface Task {
  subject: string;
  stop: AbortController;
  /** Absent once it has ended. */
  running?: Promise<void> | undefined;
  failures?: Backoff | undefined;
}

/** Only for a new term, and for retries: a change of a record starts its step at once. */
const roundMs = 500;
const stepBackoff: BackoffRule = { firstMs: 250, capMs: 30_000, factor: 2, forgetAfterMs: 600_000 };
/** A stack may be this far ahead of `statusBytesPerMs`, which is about 10 MB, before its work waits. */
const maxDebtMs = 300_000;
const watchedKinds = ['stack', 'deployment', 'deployment-status'] as const;

export class Deployments {
  readonly #options: DeploymentsOptions;
  readonly #timers: Timer[];
  /** By stack. */
  readonly #tasks = new Map<string, Task>();
  /** By stack: when `statusBytesPerMs` covers all that was written for it. */
  readonly #budgetUsedUntilMs = new Map<string, number>();
  #term: object | undefined;
  #isClosed = false;

  constructor(options: DeploymentsOptions) {
    const { clock, clusterId, mirror } = options;
    const prefixes = watchedKinds.map((kind) => prefixOf(clusterId, kind));
    this.#options = options;
    this.#timers = [
      repeat(clock, roundMs, 'deployments', () => this.#round()),
      mirror.onChange(({ changes }) => {
        const keys = changes.map(({ key }) => key);
        if (keys.includes(keyOf(clusterId, 'cluster'))) this.#term = undefined;
        this.#advanceAll(keys.filter((key) => prefixes.some((prefix) => key.startsWith(prefix))));
      }),
    ];
  }

  /** Ends all work. The next leader continues it. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const timer of this.#timers) timer.cancel();
    for (const { stop } of this.#tasks.values()) stop.abort();
    await Promise.all([...this.#tasks.values()].flatMap(({ running }) => running ?? []));
  }

  /** Advances the stacks that have a task. After a change of the lead, it advances all stored ones. */
  #round(): void {
    const { clock, clusterId, mirror } = this.#options;
    for (const [stack, paidAt] of this.#budgetUsedUntilMs)
      if (paidAt <= clock.monotonic()) this.#budgetUsedUntilMs.delete(stack);

    const lead = this.#options.lead();
    const term = lead?.fence && lead.term;
    for (const stack of this.#tasks.keys()) this.#advance(stack);
    if (term === this.#term) return;

    this.#term = term;
    const stored = watchedKinds.flatMap((kind) => [...mirror.entries(prefixOf(clusterId, kind))]);
    this.#advanceAll(stored.map(({ key }) => key));
  }

  #advanceAll(keys: readonly string[]): void {
    const stacks = new Set(keys.flatMap((key) => parseKey(this.#options.clusterId, key)?.ids['stack'] ?? []));
    for (const stack of stacks) this.#advance(stack);
  }

  /**
   * Starts the work that is due for a stack, with a backoff after failures. A work's `subject` identifies the records
   * that it was decided on: running work with another subject is aborted, and the new one starts after its end.
   */
  #advance(stack: string): void {
    const { clock, log, random } = this.#options;
    const fence = this.#isClosed ? undefined : this.#options.lead()?.fence;
    // The lead may return before the next round, which must then check all stacks.
    if (!fence) this.#term = undefined;
    const work = fence && this.#dueWork(stack, fence);
    const before = this.#tasks.get(stack);
    const isSame = work !== undefined && work.subject === before?.subject;
    if (before?.running) {
      if (!isSame) before.stop.abort();
      return;
    }
    if (!work) return void this.#tasks.delete(stack);
    // After a success, the same subject means that the mirror does not have its write yet.
    if (isSame && (!before.failures || clock.monotonic() < before.failures.retryAt)) return;

    const task: Task = { subject: work.subject, stop: new AbortController() };
    const retry = (err: unknown): void => {
      const { class: errorClass, code } = asPhotonError(err);
      if (!task.stop.signal.aborted && errorClass !== 'conflict')
        log.warn({ stack, code, err }, 'could not continue a deployment; retrying');
      task.failures = afterFailure(stepBackoff, isSame ? before.failures : undefined, clock.monotonic(), random.next());
    };
    this.#tasks.set(stack, task);
    task.running = this.#runWithinBudget(stack, work, task.stop.signal)
      .catch(retry)
      .finally(() => {
        task.stop.abort();
        task.running = undefined;
        this.#advance(stack);
      });
  }

  /** Runs a stack's work, after a pause if the stack has written more than its rate limit allows. */
  async #runWithinBudget(stack: string, work: Work, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const waitMs = (this.#budgetUsedUntilMs.get(stack) ?? -Infinity) - clock.monotonic() - maxDebtMs;
    if (waitMs > 0) await clock.sleep(waitMs, signal);
    signal.throwIfAborted();
    await work.run(signal);
  }

  /** Returns a stack's next work: deleting orphaned statuses, a step of a deployment, or converting its records. */
  #dueWork(stack: string, fence: Guard): Work | undefined {
    const { clusterId, mirror } = this.#options;
    const stored = mirroredEntry(clusterId, mirror, 'stack', stack);
    // The stack's record is invalid, which must not count as deleted.
    if (!stored && mirror.get(keyOf(clusterId, 'stack', stack))) return undefined;

    const history = mirroredHistory(clusterId, mirror, stack);
    // These come first, because a step may wait for a user, and statuses count for no share of the store.
    const orphans = this.#orphanedStatuses(stack);
    const step = orphans.length === 0 ? nextStep(stored?.record, history) : undefined;
    if (step) return this.#stepWork(step, history, fence);

    const writes = orphans.length > 0 ? orphans : this.#conversion(stack, history);
    if (writes.length === 0) return undefined;
    const subject = writes.map(({ expect, key }) => `${key} ${expect}`).join();
    return { subject, run: () => this.#commit(stack, writes, fence) };
  }

  /** Returns the work that takes one step of a deployment as its author, and writes the new status. */
  #stepWork(step: DeploymentStep, history: readonly KeptDeployment[], fence: Guard): Work {
    const { clock, clusterId, mirror } = this.#options;
    const { deployment, type } = step;
    const key = keyOf(clusterId, 'deployment-status', deployment.stack, String(deployment.number));
    const modRevision = mirror.get(key)?.modRevision ?? 0;

    const run = async (signal: AbortSignal): Promise<void> => {
      const { created_by: name, roles } = deployment;
      const context = this.#options.contextOf({ name, roles }, signal);
      const asOperatorOf = (stack: string) =>
        this.#options.contextOf({ name, roles: [...roles, { role: 'operator', stack }] }, signal);
      const change = await takeStep(step, { context, asOperatorOf, history, guards: [fence, { key, modRevision }] });
      const value = encodeRecord(storableStatus(deployment, change, clock.now()));
      await this.#commit(deployment.stack, [{ key, expect: modRevision, value }], fence);
    };
    return { subject: `${key} ${deployment.uid} ${modRevision} ${type}`, run };
  }

  /** Returns the writes that turn a history of format 3 into records, once the upgrade is finished. */
  #conversion(stack: string, history: readonly KeptDeployment[]): Write[] {
    const { clusterId, mirror } = this.#options;
    const stored = mirroredEntry(clusterId, mirror, 'stack', stack);
    const { format = oldestFormat } = mirroredEntry(clusterId, mirror, 'cluster')?.record ?? {};
    if (!stored?.record.deployments || format < firstFormatWithDeployments) return [];

    const { deployments: _listed, revisions: _revisions, ...record } = stored.record;
    const services = mirroredEntries(clusterId, mirror, 'service').map((entry) => entry.record);
    // A deployer who writes such a list again gets no further records.
    const converted = history.length === 0 ? convertHistory(stored.record, services) : [];
    const current = converted[0] && { deployment: converted[0].number };
    const writes = converted.flatMap(({ status, ...deployment }) =>
      Object.entries({ deployment, 'deployment-status': status }).flatMap(([kind, part]) => {
        const key = keyOf(clusterId, kind as 'deployment', stack, String(deployment.number));
        return part ? { key, expect: mirror.get(key)?.modRevision ?? 0, value: encodeRecord(part) } : [];
      }),
    );
    return [...writes, { key: stored.key, expect: stored.modRevision, value: encodeRecord({ ...record, ...current }) }];
  }

  /** Returns the deletions of the statuses whose deployments were deleted. */
  #orphanedStatuses(stack: string): Write[] {
    const { clusterId, mirror } = this.#options;
    const prefix = prefixOf(clusterId, 'deployment-status', stack);
    const orphans = [...mirror.entries(prefix)].filter(
      ({ key }) => !mirror.get(prefixOf(clusterId, 'deployment', stack) + key.slice(prefix.length)),
    );
    // A transaction is limited; the next one deletes the rest.
    return orphans.slice(0, 40).map(({ key, modRevision }) => ({ key, expect: modRevision }));
  }

  /** Writes in one transaction, and counts the bytes against the stack's rate limit. Throws unless it is written. */
  async #commit(stack: string, writes: readonly Write[], fence: Guard): Promise<void> {
    const nowMs = this.#options.clock.monotonic();
    const bytes = writes.reduce((sum, { value = '' }) => sum + Buffer.byteLength(value), 0);
    this.#budgetUsedUntilMs.set(
      stack,
      Math.max(nowMs, this.#budgetUsedUntilMs.get(stack) ?? nowMs) + bytes / statusBytesPerMs,
    );

    const outcome = await commitOne(this.#options.store, { writes }, fence);
    if (outcome.status === 'failed') throw outcome.error;
    if (outcome.status !== 'done') throw new PhotonError('conflict', 'a record or the leader has changed');
  }
}
