// The leader keeps each node within its share of the store. A node that writes more loses its permission to write, then
// gets the condition `suspended`, then loses its keys. A deleted node loses its keys too.
// Guarantees: the permission goes first, as that needs no room in the store and no pass; nothing is suspended while the
// store has no permissions; deletions never delay a plan.
// Callers must: apply every change set of a mirror of the cluster, in order, and call the other methods only while they
// lead and trust the store.
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { NodeClient } from '#plan/access/access-roles.ts';
import { planSuspension, ShareUsages, suspensionOf } from '#plan/store/suspension.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { SharePart } from '#plan/store/share-limits.ts';
import type { ClusterPorts, Guard } from '#platform/ports.ts';
import { commit } from '#store/commit.ts';
import type { ChangeSet } from '#store/follow.ts';
import { deleteNodeKeys } from '#store/node-keys.ts';

/** The permissions of the nodes in the store. */
export interface NodeUsers {
  /** Gives exactly these nodes their permissions, in the background. Calls `onDone` after an update. */
  sync(nodes: readonly NodeClient[], onDone: () => void): void;
  /** Checks whether the store is known to refuse the writes of this node. */
  isRefused(nodeId: string): boolean;
}

export interface NodeSharesOptions extends Pick<ClusterPorts, 'clock' | 'log' | 'store'> {
  tables: ClusterTables;
  users: NodeUsers | undefined;
  /** Permissions have changed: start a pass. */
  onChange: () => void;
}

export class NodeShares {
  readonly #options: NodeSharesOptions;
  readonly #usages = new ShareUsages();
  /** Nodes that wrote too much, until their records say so. */
  readonly #overShare = new Map<string, SharePart>();
  #deleting: Promise<void> | undefined;

  constructor(options: NodeSharesOptions) {
    this.#options = options;
  }

  /**
   * Counts changes against the nodes' shares of the store, and notes each node that exceeds its own. The tables must
   * have the changes already. Returns whether such a node may still write: then call `syncUsers` at once.
   */
  apply({ changes, relisted }: ChangeSet): boolean {
    const { clock, tables, users } = this.#options;
    const how = { isWrite: !relisted, nowMs: clock.monotonic() };
    const nodes = prefixOf(tables.clusterId, 'node');
    for (const { key, after } of changes) {
      const over = this.#usages.note(key, after, how);
      if (over && !this.#isBarred(over.nodeId)) this.#overShare.set(over.nodeId, over.part);
      const id = key.slice(nodes.length);
      if (!key.startsWith(nodes) || !this.#isBarred(id)) continue;
      // Each controller does this, so that the next leader does not suspend a resumed node for the same writes.
      this.#overShare.delete(id);
      this.#usages.forgive(id);
    }
    return [...this.#overShare.keys()].some((id) => users?.isRefused(id) === false);
  }

  /** Updates the nodes' permissions in the store. A node with a broken record keeps its own. */
  syncUsers(): void {
    const { onChange, tables, users } = this.#options;
    const broken = [...tables.invalid.values()].flatMap(({ kind, ids }) => (kind === 'node' ? Object.values(ids) : []));
    const nodes = [...tables.nodes.keys(), ...broken].map((name): NodeClient => {
      return {
        kind: 'node',
        name,
        isSuspended: this.#overShare.has(name) || suspensionOf(tables.nodes.get(name)?.record) !== undefined,
      };
    });
    users?.sync(nodes, onChange);
  }

  /** Returns the actions that record new suspensions. */
  plan(): ClusterAction[] {
    const { clock, tables, users } = this.#options;
    return [...this.#overShare].flatMap(([id, part]) => {
      const entry = tables.nodes.get(id);
      return entry && users?.isRefused(id) ? [planSuspension(entry, part, clock.now())] : [];
    });
  }

  /** Starts to delete the keys that nodes may no longer have. The next pass continues after a failure. */
  clean(fence: Guard): void {
    this.#deleting ??= this.#clean(fence)
      .catch((thrown: unknown) =>
        this.#options.log.warn({ err: thrown }, 'could not delete keys of a node; the controller retries'),
      )
      .finally(() => {
        this.#deleting = undefined;
      });
  }

  /** Resolves when no deletion is running. */
  async idle(): Promise<void> {
    await this.#deleting;
  }

  /** Deletes the keys of barred nodes, and the oldest output and events of nodes that exceed their share. */
  async #clean(fence: Guard): Promise<void> {
    const { log, store, tables, users } = this.#options;
    for (const id of this.#usages.nodeIds()) {
      const entry = tables.nodes.get(id);
      if (this.#isBarred(id) && users?.isRefused(id)) {
        const record = { key: keyOf(tables.clusterId, 'node', id), modRevision: entry?.modRevision ?? 0 };
        if (!(await deleteNodeKeys(store, tables.clusterId, id, [fence, record]))) continue;
        this.#usages.forget(id);
        log.info({ node: id }, 'deleted the keys of a node that may no longer write');
        continue;
      }
      const groups = this.#usages
        .surplus(id)
        .map(({ key, modRevision }) => ({ writes: [{ key, expect: modRevision }] }));
      if (groups.length === 0) continue;
      await commit(store, groups, { fence: [fence] });
      log.info(
        { node: id, deleted: groups.length },
        'a node had too much output or too many events in the store: deleted the oldest',
      );
    }
  }

  /** Checks whether the node is suspended or deleted. */
  #isBarred(nodeId: string): boolean {
    const { clusterId, invalid, nodes } = this.#options.tables;
    const entry = nodes.get(nodeId);
    return entry ? suspensionOf(entry.record) !== undefined : !invalid.has(keyOf(clusterId, 'node', nodeId));
  }
}
