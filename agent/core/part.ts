// The interface of the agent's parts. agent.ts has the list of them.
// Guarantees: parts start, follow and close one after another, in the order of the list. No pass runs before the last
// part has started, or after the first has begun to close. A part that fails to close keeps no other part open.
import type { ClusterMeta, Node, ServiceAddress } from '#model/core/generated.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodePlan, NodeSnapshot, TrustLevel } from '#plan/core/node/snapshot.ts';
import type { CallRules } from '#plan/network/firewall/local-targets.ts';
import type { StoreRefusal } from '#plan/store/store-trust.ts';

/** What one pass has observed and planned. */
export interface PassResult {
  /** The desired state. It counts as `trusted` only while the agent has a session. */
  reading: StoreReading;
  snapshot: NodeSnapshot;
  /** The instances of this node, desired or found. */
  work: readonly LocalInstance[];
  plan: NodePlan;
}

/**
 * Work or state that lives as long as the agent. A part implements the steps that it needs. Its constructor starts
 * nothing.
 */
export interface Part {
  /**
   * Loads saved state, and opens watches and timers. Must not wait for the store. If it throws, the agent does not
   * start.
   */
  start?(): void | Promise<void>;
  /**
   * Called in each pass, also while the store is not trusted. The later parts and the next pass wait for it, so slow
   * work must run in the background. If it throws, the later parts miss this pass, and the pass is retried.
   */
  follow?(pass: PassResult): void | Promise<void>;
  /** Ends watches and timers, but no app. Running work gets `graceMs`. Also called if the part has not started. */
  close?(graceMs: number): void | Promise<void>;
}

/** Closes every part. If some fail, rejects at the end with the first error. */
export async function closeParts(parts: readonly Part[], graceMs: number): Promise<void> {
  const errors: unknown[] = [];
  for (const part of parts) {
    try {
      await part.close?.(graceMs);
    } catch (thrown) {
      errors.push(thrown);
    }
  }
  if (errors.length > 0) throw errors[0];
}

export interface StoreReading {
  trustLevel: TrustLevel;
  reason: string | undefined;
  /** Set if the store answers and is not trusted. */
  refusal?: StoreRefusal | undefined;
  desired: DesiredState;
  /** The own Node record and the cluster's meta record; only while the store is trusted. */
  node?: Node;
  meta?: { key: string; modRevision: number; record: ClusterMeta };
  restore?: ClusterMeta['restore'];
  /** Only while the store is trusted, but also without a session. */
  callRules?: CallRules;
  addresses?: readonly ServiceAddress[];
  leaseS: number;
  heartbeatS: number;
  eventsTtlS: number;
  /** CIDR of the services' virtual addresses. */
  serviceRange: string;
  conditions: ConditionView[];
  /** Whether an operator has deleted the node; undefined: not known yet, but within a second. */
  nodeDeleted: boolean | undefined;
}
