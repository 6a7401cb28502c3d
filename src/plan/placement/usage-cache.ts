// Keeps the usage of the cluster from one plan to the next. It reverts the changes of the last plan and updates only
// services that have changed, so that the cost of a placement does not depend on the size of the cluster.
// Guarantees: the usage is the same as if all records were evaluated. It is not kept while a port is avoided, or is in
// use on an unknown node.
import { ClusterUsage } from './cluster-usage.ts';
import type { Fleet } from './node-usage.ts';
import type { NodeViews } from '#plan/core/cluster/node-view.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';

/** The usage of the cluster from the last plan. */
export class UsageCache {
  #usage: ClusterUsage | undefined;
  /** `touched` of the tables that the usage is based on. */
  #seen: ReadonlyMap<string, number> = new Map();

  forget(): void {
    this.#usage = undefined;
    this.#seen = new Map();
  }

  /**
   * Returns the usage for one plan, which may change it. It is cached for the next plan, unless a port is avoided or
   * some usage is on a node without a valid record.
   */
  take(snapshot: ClusterSnapshot, nodes: NodeViews): Fleet {
    const isAvoiding = snapshot.memory.avoidedPorts.size > 0;
    const usage = (isAvoiding ? undefined : this.#updatedUsage(snapshot, nodes)) ?? new ClusterUsage(snapshot, nodes);
    if (isAvoiding || !usage.placed) this.forget();
    else {
      this.#usage = usage;
      this.#seen = new Map(snapshot.tables.touched);
      usage.begin();
    }
    return usage.fleet;
  }

  /** Updates the usage of the last plan and returns it; undefined if it can't be updated. */
  #updatedUsage(snapshot: ClusterSnapshot, nodes: NodeViews): ClusterUsage | undefined {
    const usage = this.#usage;
    usage?.restore();
    if (!usage?.follow(nodes)) return undefined;
    const changed = [...snapshot.tables.touched].filter(([name, count]) => this.#seen.get(name) !== count);
    usage.renew(
      snapshot,
      changed.map(([name]) => name),
    );
    return usage;
  }
}
