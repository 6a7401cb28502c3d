// Decides when a node is suspended because it wrote too much to the store, and which of its old keys must go. Pure.
// Guarantees: counts every key that a node may write, also invalid and unknown ones. An honest agent stays below the
// limits: it writes more slowly (agent/core/write-budget.ts), and its oldest output and events are deleted in time.
import type { Entry } from '#model/store/entry.ts';
import type { Condition, Node } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { type SharePart, shareBytes, shareOf, WriteMeter, writeBytes } from './share-limits.ts';

interface PartUsage {
  keys: Map<string, { bytes: number; modRevision: number }>;
  liveBytes: number;
  /** Each write stays in the history of the store for a while. */
  written: WriteMeter;
}

/** Parts whose keys pile up on an honest node too. */
const trimmed: readonly SharePart[] = ['events', 'output'];
/** Replaces bytes of a key that are no UTF-8. Different keys then look the same, so they cannot be counted. */
const replacement = '\uFFFD';

/** The usage of all nodes of one cluster. Times are monotonic. */
export class ShareUsages {
  readonly #nodes = new Map<string, Map<SharePart, PartUsage>>();

  /**
   * Notes the new value of a key, or its deletion. `isWrite`: it was written now, and not only found in a list. Returns
   * the node and the part if this takes the node over its share.
   */
  note(
    key: string,
    after: { value: string; modRevision: number } | undefined,
    { isWrite, nowMs }: { isWrite: boolean; nowMs: number },
  ): { nodeId: string; part: SharePart } | undefined {
    const share = shareOf(key);
    if (!share || (!after && !this.#nodes.has(share.nodeId))) return undefined;
    const { nodeId, part } = share;
    const usage = this.#usageOf(nodeId, part);
    usage.liveBytes -= usage.keys.get(key)?.bytes ?? 0;
    usage.keys.delete(key);
    if (!after) return undefined;
    const bytes = writeBytes(key, after.value);
    usage.keys.set(key, { bytes, modRevision: after.modRevision });
    usage.liveBytes += bytes;
    if (isWrite) usage.written.add(bytes, nowMs);
    const isOver =
      Math.max(usage.liveBytes, usage.written.bytes(nowMs)) > shareBytes[part] || key.includes(replacement);
    return isOver ? { nodeId, part } : undefined;
  }

  #usageOf(nodeId: string, part: SharePart): PartUsage {
    const parts = this.#nodes.get(nodeId) ?? new Map<SharePart, PartUsage>();
    const usage = parts.get(part) ?? { keys: new Map(), liveBytes: 0, written: new WriteMeter(shareBytes[part]) };
    this.#nodes.set(nodeId, parts.set(part, usage));
    return usage;
  }

  /** Returns the nodes that have written since they were last forgotten. */
  nodeIds(): string[] {
    return [...this.#nodes.keys()];
  }

  /** Resets the count of a node's previous writes. */
  forgive(nodeId: string): void {
    for (const [part, usage] of this.#nodes.get(nodeId) ?? []) usage.written = new WriteMeter(shareBytes[part]);
  }

  /** Forgets a node after all its keys were deleted. */
  forget(nodeId: string): void {
    this.#nodes.delete(nodeId);
  }

  /**
   * Returns a node's oldest output and events to delete: if they take over a third of their part, as many as leave a
   * quarter.
   */
  surplus(nodeId: string): { key: string; modRevision: number }[] {
    return trimmed.flatMap((part) => {
      const usage = this.#nodes.get(nodeId)?.get(part);
      if (!usage || usage.liveBytes <= shareBytes[part] / 3) return [];
      let remainingBytes = usage.liveBytes;
      return [...usage.keys]
        .sort(([, a], [, b]) => a.modRevision - b.modRevision)
        .flatMap(([key, { bytes, modRevision }]) => {
          if (remainingBytes <= shareBytes[part] / 4) return [];
          remainingBytes -= bytes;
          return [{ key, modRevision }];
        });
    });
  }
}

/** The type of the condition, which only an operator removes. */
export const suspended = 'suspended';

/** Returns the condition that suspends a node's writes to the store; undefined if it is not suspended. */
export function suspensionOf(node: Pick<Node, 'conditions'> | undefined): Condition | undefined {
  return node?.conditions?.find(({ type }) => type === suspended);
}

/** Returns the action that records a node's loss of its permission to write, together with the audit record. */
export function planSuspension(
  { key, modRevision, record }: Entry<Node>,
  part: SharePart,
  nowMs: number,
): ClusterAction {
  const condition = { type: suspended, ...explain(suspended, { part }), since: timestamp(nowMs) };
  const reason = 'it wrote more than its share of the store';
  return {
    kind: 'node_update',
    key,
    reason,
    writes: [
      {
        key,
        // Keeps at most 64 conditions.
        record: { ...record, conditions: [condition, ...(record.conditions ?? []).slice(0, 63)] },
        expect: modRevision,
      },
    ],
    guards: [],
    acts: [
      { actor: 'controller', action: 'node_suspended', subject: `node/${record.node_id}`, result: 'done', reason },
    ],
  };
}
