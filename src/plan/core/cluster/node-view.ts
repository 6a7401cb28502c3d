// The nodes as the cluster planner sees them. src/plan/nodes/node-health.ts decides their health.
import type { Node } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';

/**
 * alive: its agent holds its lease. new: no agent was ever seen. doubt: absent, but nothing is decided yet.
 * lost: its instances are marked, and the grace period runs. failed: its instances are replaced. unknown: its record is
 * broken.
 */
export type NodeHealth = 'alive' | 'new' | 'doubt' | 'lost' | 'failed' | 'unknown';

/** A node with the health that follows from its records and the clock. */
export interface NodeView {
  id: string;
  /** Absent if the record is missing or broken. */
  entry: Entry<Node> | undefined;
  health: NodeHealth;
  state: NonNullable<Node['state']>;
  intent: NonNullable<Node['intent']>;
  /** Nodes of one machine share its ports. */
  machine: string;
  /** mod_revision of liveness, 0 if absent. Decisions that depend on its absence compare it. */
  livenessRevision: number;
  /** Since when its liveness is absent (monotonic), if this leader saw it disappear. */
  lostSinceMs?: number;
  /** When the health changes by time alone (monotonic): a lost node fails, or a doubt ends. */
  changesAtMs?: number;
}

/** The health of all nodes in one plan. */
export interface NodeViews {
  get(id: string): NodeView;
  /** Nodes that have a valid record, by id. */
  known: readonly NodeView[];
  massLoss: boolean;
  lostCount: number;
}
