// Follows how much each node has written to the store, and decides which node wrote too much and which old keys must go. Pure.
// Guarantees: counts every key that a node may write, also invalid and unknown ones. An honest agent stays below the limits: it writes
// more slowly (agent/core/write-budget.ts), and its oldest output and events are deleted in time.
import { type SharePart, shareBytes, shareOf, WriteMeter, writeBytes } from './node-share.ts';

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
   * Notes the new value of a key, or its deletion. `isWrite`: it was written now, and not only found in a list. Returns the node and the
   * part if this takes the node over its share.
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
    const isOver = Math.max(usage.liveBytes, usage.written.bytes(nowMs)) > shareBytes[part] || key.includes(replacement);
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

  /** Returns a node's oldest output and events to delete: if they take over a third of their part, as many as leave a quarter. */
  surplus(nodeId: string): { key: string; modRevision: number }[] {
    return trimmed.flatMap((part) => {
      const usage = this.#nodes.get(nodeId)?.get(part);
      if (!usage || usage.liveBytes <= shareBytes[part] / 3) return [];
      let left = usage.liveBytes;
      return [...usage.keys]
        .sort(([, a], [, b]) => a.modRevision - b.modRevision)
        .flatMap(([key, { bytes, modRevision }]) => {
          if (left <= shareBytes[part] / 4) return [];
          left -= bytes;
          return [{ key, modRevision }];
        });
    });
  }
}
