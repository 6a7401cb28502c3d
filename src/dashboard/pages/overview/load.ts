// Compares nodes by how full they are.
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';

export type Usage = ResultOf<'listUsage'>[number];
type Load = Pick<Usage, 'disks' | 'shares'>;

/** Returns the disk that is nearest to being full. */
export function fullestDisk({ disks = [] }: Load): { size: number; share: number } | undefined {
  const measured = disks.map(({ free_bytes: free, used_bytes: used }) => ({
    size: used + free,
    share: used / (used + free),
  }));
  return measured.filter(({ size }) => size > 0).sort((a, b) => b.share - a.share)[0];
}

/**
 * Selects the nodes that are not active, and then those with the fullest CPU, memory or disk. They keep their order, so
 * that rows do not jump with each measurement.
 */
export function mostLoaded<Node extends Pick<RecordOf<'node'>, 'node_id' | 'state'>>(
  nodes: readonly Node[],
  usages: ReadonlyMap<string | undefined, Load>,
  count: number,
): Node[] {
  const loadOf = ({ node_id: id, state }: Node): number => {
    if (state !== 'active') return Number.MAX_VALUE;
    const usage = usages.get(id);
    if (!usage) return 0;

    const { cpu_millicores: cpu = 0, memory_bytes: memory = 0 } = usage.shares;
    return Math.max(cpu, memory, fullestDisk(usage)?.share ?? 0);
  };
  const selected = new Set(nodes.toSorted((a, b) => loadOf(b) - loadOf(a)).slice(0, count));
  return nodes.filter((node) => selected.has(node));
}
