// Remembers settled nodes and services, so that a plan evaluates only what may have changed. The cost of one change
// does not depend on the size of the cluster.
// Guarantees: the plan is the same with and without the cache. A service is skipped only if its records and its nodes
// have not changed, and if the last plan had nothing to do, to wait for or to report about it. With broken records,
// avoided ports or mass loss, nothing is skipped.
// The caller must: pass the same tables each time, and call `forget()` from time to time.
import type { Entry } from '#model/store/entry.ts';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { UsageCache } from '#plan/placement/usage-cache.ts';
import type { NodeView, NodeViews } from '#plan/core/cluster/node-view.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { Reserved } from '#plan/grants/reserved.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';

interface SeenNode {
  entry: Entry<Node> | undefined;
  health: NodeView['health'];
  intent: NodeView['intent'];
  /** Its record without the heartbeat. */
  text: string;
  /** The last plan did not change the node. */
  settled: boolean;
}

interface SeenService {
  touched: number | undefined;
  nodes: ReadonlySet<string>;
}

/** Lives as long as a controller leads. A plan with it has the same actions as one without. */
export class PlanCache {
  /** Kept even if nothing can be skipped. */
  readonly fleet = new UsageCache();
  readonly #nodes = new Map<string, SeenNode>();
  readonly #services = new Map<string, SeenService>();
  #meta: Entry<ClusterMeta> | undefined;
  #reserved: Reserved | undefined;
  #secretChanges = 0;
  #usable = false;

  /** Clears the cache, so that the next plan skips nothing. */
  forget(): void {
    this.fleet.forget();
    this.#forgetSettled();
  }

  #forgetSettled(): void {
    this.#nodes.clear();
    this.#services.clear();
  }

  /**
   * Prepares the cache for a new plan. With invalid records, a mass loss or avoided ports, it is emptied and unused.
   * Otherwise it forgets what a change may affect: everything after one of the cluster's record or of `reserved`, all
   * services after one of a secret, and the services on each changed or deleted node.
   */
  begin(nodes: NodeViews, { memory, tables }: ClusterSnapshot, reserved: Reserved): void {
    this.#usable = tables.invalid.size === 0 && !nodes.massLoss && memory.avoidedPorts.size === 0;
    if (!this.#usable || tables.meta !== this.#meta || reserved !== this.#reserved) this.#forgetSettled();
    if (tables.secretChanges !== this.#secretChanges) this.#services.clear();
    this.#secretChanges = tables.secretChanges;
    this.#reserved = reserved;
    this.#meta = tables.meta;
    if (!this.#usable) return;
    const changed = new Set<string>();
    for (const view of nodes.known) if (this.#recordNodeChange(view)) changed.add(view.id);
    if (this.#nodes.size > nodes.known.length) {
      for (const id of this.#nodes.keys()) if (!tables.nodes.has(id)) changed.add(id);
      for (const id of changed) if (!tables.nodes.has(id)) this.#nodes.delete(id);
    }
    if (changed.size === 0) return;
    for (const [name, seen] of this.#services) if (!changed.isDisjointFrom(seen.nodes)) this.#services.delete(name);
  }

  isNodeSettled(id: string): boolean {
    return this.#usable && (this.#nodes.get(id)?.settled ?? false);
  }

  /** Records that the plan did not change a node, so that later plans can skip it if it is alive and not draining. */
  noteNode(view: NodeView): void {
    const seen = this.#nodes.get(view.id);
    if (seen) seen.settled = view.health === 'alive' && view.intent !== 'draining';
  }

  /** Checks whether a service had nothing to do in an earlier plan, and none of its records has changed since. */
  isServiceSettled(tables: ClusterTables, name: string): boolean {
    const seen = this.#usable ? this.#services.get(name) : undefined;
    return seen !== undefined && seen.touched === tables.touched.get(name);
  }

  /**
   * Records that the plan had nothing to do, to wait for or to report for a service, so that later plans can skip it.
   */
  noteService({ tables }: ClusterSnapshot, name: string): void {
    const nodes = new Set<string>();
    for (const { record } of tables.instances.get(name)?.values() ?? []) nodes.add(record.node_id);
    for (const { record } of tables.assignments.get(name)?.values() ?? []) nodes.add(record.node_id);
    for (const id of nodes) {
      const { entry, intent } = this.#nodes.get(id) ?? {};
      // The cache does not follow the health of a node without a record. An instance on a node with a fault may move
      // when another node changes, and on a draining node its status depends on moves.
      if (!entry || isUnfit(entry.record) || intent === 'draining') return;
    }
    if (this.#usable) this.#services.set(name, { touched: tables.touched.get(name), nodes });
  }

  /**
   * Remembers the current view of a node, and returns whether it differs in a way that may affect its services. A new
   * heartbeat alone does not, but the node itself is planned again.
   */
  #recordNodeChange({ entry, health, id, intent }: NodeView): boolean {
    const seen = this.#nodes.get(id);
    if (seen && seen.entry === entry && seen.health === health && seen.intent === intent) return false;
    const text = entry ? JSON.stringify({ ...entry.record, last_heartbeat: undefined }) : '';
    this.#nodes.set(id, { entry, health, intent, text, settled: false });
    return !seen || seen.health !== health || seen.intent !== intent || seen.text !== text;
  }
}
