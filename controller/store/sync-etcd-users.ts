// The leader creates etcd users for new nodes, deletes those of deleted nodes, and lets suspended nodes only read.
// Guarantees: never delays a plan; changes nothing while etcd's authentication is off; retries after a failure.
// Callers must: call `sync` only while they lead and know all nodes, including those with broken records, and call
// `close`.
import type { Clock, Log } from '#platform/ports.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { clientsOf, type NodeClient } from '#plan/access/access-roles.ts';
import type { StoreAccess } from '#store/etcd/access.ts';
import type { NodeUsers } from './node-shares.ts';

export interface EtcdUserSyncOptions {
  access: Pick<StoreAccess, 'isOn' | 'plan' | 'apply' | 'grant' | 'close'>;
  clock: Clock;
  log: Log;
}

/** Pause after a failure, or before the next check whether authentication is on. */
const againMs = 5_000;
/** How often manual changes in etcd are reverted. */
const recheckMs = 3_600_000;

export class EtcdUserSync implements NodeUsers {
  readonly #options: EtcdUserSyncOptions;
  /** Nodes whose users are up to date, those of them that may write, and until when this is assumed. */
  #lastSync: { nodes: string; writers: ReadonlySet<string>; untilMs: number } | undefined;
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  #running: Promise<void> | undefined;
  #lastError = '';

  constructor(options: EtcdUserSyncOptions) {
    this.#options = options;
  }

  /** Updates the users if the nodes have changed. Call in each pass of the leader. */
  sync(clients: readonly NodeClient[], onDone: () => void): void {
    const nowMs = this.#options.clock.monotonic();
    const nodes = clients
      .map(({ name, isSuspended }) => `${name}${isSuspended ? ' suspended' : ''}`)
      .sort()
      .join();
    if (
      this.#running ||
      nowMs < this.#notBeforeMs ||
      (this.#lastSync?.nodes === nodes && nowMs < this.#lastSync.untilMs)
    )
      return;
    const writers = new Set(clients.flatMap(({ name, isSuspended }) => (isSuspended ? [] : [name])));
    const writersBefore = this.#lastSync?.writers;
    // An update that fails halfway leaves the permissions unknown.
    this.#lastSync = undefined;
    this.#running = this.#update(clients, writersBefore)
      .then((isOn) => {
        if (isOn) this.#lastSync = { nodes, writers, untilMs: nowMs + recheckMs };
        else this.#notBeforeMs = nowMs + againMs;
      })
      .catch((thrown: unknown) => {
        this.#notBeforeMs = nowMs + againMs;
        const text = asPhotonError(thrown).explain();
        if (text !== this.#lastError)
          this.#options.log.warn({ err: thrown }, 'could not update the etcd users of the nodes; retrying');
        this.#lastError = text;
      })
      .finally(() => {
        this.#running = undefined;
        if (this.#lastSync) onDone();
      });
  }

  isRefused(nodeId: string): boolean {
    return this.#lastSync?.writers.has(nodeId) === false;
  }

  async close(): Promise<void> {
    this.#notBeforeMs = Number.POSITIVE_INFINITY;
    await this.#running;
    this.#options.access.close();
  }

  /** Updates the users. Returns whether authentication is on. */
  async #update(nodes: readonly NodeClient[], writersBefore: ReadonlySet<string> | undefined): Promise<boolean> {
    const { access, log } = this.#options;
    if (!(await access.isOn())) return false;
    // These come first: the plan reads the permissions of all nodes, and meanwhile they would continue to write.
    for (const node of nodes) if (node.isSuspended && writersBefore?.has(node.name)) await access.grant(node);
    const steps = await access.plan(clientsOf(nodes));
    if (steps.length === 0) return true;
    await access.apply(steps);
    const users = steps.flatMap((step) =>
      step.step === 'add_user' || step.step === 'delete_user' ? [`${step.step} ${step.user}`] : [],
    );
    log.info({ users, changes: steps.length }, 'updated the users and permissions of etcd');
    return true;
  }
}
