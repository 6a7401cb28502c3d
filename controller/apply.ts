// Writes the actions of a plan to the store: each action is one group of writes, and a transaction holds many groups.
// Guarantees: a failed action does not stop the others, and is retried with growing pauses; a controller that lost the
// lead writes nothing; an audited action is written in one transaction with its audit record; an assignment is written
// only while its run spec exists.
// Callers must: never pass a plan from a view that is older than `writtenRevision`.
import type { BasePorts, Guard, Store } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { type ClusterAction, runSpecWritesOf } from '#plan/core/cluster/actions.ts';
import { actionBackoff, afterFailure, type Backoff } from '#plan/core/backoff.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { commit, type Outcome, type WriteGroup } from '#store/commit.ts';

export interface ApplyPorts extends BasePorts {
  store: Store;
  audit: AuditChain | undefined;
  onOutcome: (action: ClusterAction, status: Outcome['status']) => void;
}

export interface Applied {
  done: ClusterAction[];
  conflicts: number;
  failed: number;
  fenced: boolean;
}

/** For larger plans the log has only the number of actions. */
const namedActions = 200;

export class Applier {
  readonly #ports: ApplyPorts;
  readonly #backoffs = new Map<string, Backoff>();
  #writtenRevision = 0;

  constructor(ports: ApplyPorts) {
    this.#ports = ports;
  }

  get writtenRevision(): number {
    return this.#writtenRevision;
  }

  /** Forgets revisions and failures, which have no meaning in a store that the operator has restored or replaced. */
  forget(): void {
    this.#writtenRevision = 0;
    this.#backoffs.clear();
  }

  /** Returns the milliseconds until the next failed action is due; undefined without failed actions. */
  nextRetryInMs(): number | undefined {
    const nowMs = this.#ports.clock.monotonic();
    const waits = [...this.#backoffs.values()].map((backoff) => backoff.retryAt - nowMs);
    return waits.length === 0 ? undefined : Math.max(0, Math.min(...waits));
  }

  /**
   * Writes the actions of a plan that wait for no backoff, in two rounds: first the records that sidecars read and the
   * run specs that new assignments name, then the rest. Each write needs `fence`, the leader's guard. Returns the
   * actions that are done, and counts of the others.
   */
  async apply(actions: readonly ClusterAction[], fence: Guard): Promise<Applied> {
    const nowMs = this.#ports.clock.monotonic();
    const desired = new Set(actions.map(nameOf));
    for (const name of this.#backoffs.keys()) if (!desired.has(name)) this.#backoffs.delete(name);
    const due = actions.filter((action) => (this.#backoffs.get(nameOf(action))?.retryAt ?? 0) <= nowMs);
    // The transactions of one commit have no order, and a sidecar must find the record and the networks of a service
    // that is placed.
    const isForSidecars = ({ kind }: ClusterAction): boolean => kind === 'target_write' || kind === 'address_write';
    const { sidecarActions = [], others = [] } = Object.groupBy(due, (action) =>
      isForSidecars(action) ? 'sidecarActions' : 'others',
    );
    const specs = runSpecWritesOf(others).map(
      (write): ClusterAction => ({
        kind: 'spec_write',
        key: write.key,
        reason: 'a new assignment names it',
        writes: [write],
        guards: [],
      }),
    );
    const firstOutcomes = await commitActions(this.#ports, [...sidecarActions, ...specs], fence);
    const bySpec = new Map(specs.map((action) => [action.key, firstOutcomes.get(action)]));
    const outcomes = new Map([...firstOutcomes, ...(await this.#commitAfter(bySpec, others, fence))]);
    const applied: Applied = { done: [], conflicts: 0, failed: 0, fenced: false };
    for (const action of [...specs, ...due]) {
      const outcome = outcomes.get(action);
      if (outcome) this.#recordOutcome(action, outcome, applied, due.length <= namedActions);
    }
    if (due.length > namedActions)
      this.#ports.log.info(
        { actions: due.length, ...applied, done: applied.done.length },
        'applied a plan with many actions: only failures are listed',
      );
    return applied;
  }

  /**
   * Writes the actions, each only if the run specs that it names are unchanged since their write (`specs`, by key). An
   * action whose run spec could not be written is skipped, and gets that outcome.
   */
  async #commitAfter(
    specs: ReadonlyMap<string, Outcome | undefined>,
    actions: readonly ClusterAction[],
    fence: Guard,
  ): Promise<Map<ClusterAction, Outcome>> {
    const outcomes = new Map<ClusterAction, Outcome>();
    const originalOf = new Map<ClusterAction, ClusterAction>();
    for (const action of actions) {
      const guards = [...action.guards];
      for (const { key } of action.specs ?? []) {
        const outcome = specs.get(key);
        if (outcome?.status === 'done') guards.push({ key, modRevision: outcome.revision });
        else if (outcome) outcomes.set(action, outcome);
      }
      if (!outcomes.has(action)) originalOf.set({ ...action, guards }, action);
    }
    for (const [guardedAction, outcome] of await commitActions(this.#ports, [...originalOf.keys()], fence))
      outcomes.set(originalOf.get(guardedAction) ?? guardedAction, outcome);
    return outcomes;
  }

  /** Counts and logs the outcome of an action. After a failure, it delays the action's next attempt. */
  #recordOutcome(action: ClusterAction, outcome: Outcome, applied: Applied, logsEachAction: boolean): void {
    const { clock, log, random, onOutcome } = this.#ports;
    const name = nameOf(action);
    const fields = { action: action.kind, key: action.key, reason: action.reason };
    onOutcome(action, outcome.status);
    if (outcome.status === 'done') {
      applied.done.push(action);
      this.#backoffs.delete(name);
      this.#writtenRevision = Math.max(this.#writtenRevision, outcome.revision);
      if (logsEachAction && action.kind !== 'status_write') log.info(fields, 'done');
      else log.debug(fields, 'done');
    } else if (outcome.status === 'conflict') {
      applied.conflicts++;
      log.debug(fields, 'skipped an action: a record changed meanwhile. The next pass plans again');
    } else if (outcome.status === 'fenced') applied.fenced = true;
    else {
      applied.failed++;
      this.#backoffs.set(name, afterFailure(actionBackoff, this.#backoffs.get(name), clock.monotonic(), random.next()));
      log.error({ ...fields, err: outcome.error }, 'an action failed and will be retried');
    }
  }
}

/** Writes the actions, each with its audit records if it has any. Returns an outcome for each. */
export async function commitActions(
  { audit, store }: Pick<ApplyPorts, 'audit' | 'store'>,
  actions: readonly ClusterAction[],
  fence: Guard,
): Promise<Map<ClusterAction, Outcome>> {
  const outcomes = new Map<ClusterAction, Outcome>();
  const plain = actions.filter(({ acts }) => !audit || !acts);
  const audited = actions.map(async (action) => {
    const { writes, guards = [] } = groupOf(action);
    if (audit && action.acts)
      outcomes.set(action, await audit.commit({ writes, guards: [...guards, fence] }, action.acts));
  });
  const written = await commit(store, plain.map(groupOf), { fence: [fence] });
  await Promise.all(audited);
  for (const [at, outcome] of written.entries()) if (plain[at]) outcomes.set(plain[at], outcome);
  return outcomes;
}

function nameOf(action: ClusterAction): string {
  return `${action.kind} ${action.key}`;
}

/** Converts an action to the writes and guards of a transaction. A write without a record is a deletion. */
export function groupOf(action: ClusterAction): WriteGroup {
  const writes = action.writes.map(({ key, record, expect }) =>
    record ? { key, value: encodeRecord(record), expect } : { key, expect },
  );
  return { writes, guards: action.guards };
}
