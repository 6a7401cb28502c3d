// Lists the usage of services, nodes or instances, the busiest first. Pure.
import type { Resources } from '#model/core/generated.ts';
import { type Load, loadNames, type NodeLoad } from './usage.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { resourceNames } from '#plan/placement/quotas.ts';

export const subjects = ['services', 'nodes', 'instances'] as const;
export type Subject = (typeof subjects)[number];

/** Absent values are unknown; of a service, if one instance does not know its own. */
export interface Row extends Load {
  service?: string;
  instance_id?: string;
  node_id?: string;
  /** Number of instances. */
  instances?: number;
  /**
   * Limits of an instance, or the capacity of a node; of a service, the limits of its instance that is nearest to them.
   */
  resources: Resources;
  /** How much of `resources` is used; 1 is all. */
  shares: Partial<Record<keyof Resources, number>>;
  disks?: readonly DiskSpace[];
}

type Limited = Load & { resources: Resources };

/** Returns the usage rows of a subject, sorted by CPU time, then by memory. */
export function usageRowsOf(subject: Subject, nodes: readonly { nodeId: string; load: NodeLoad }[]): Row[] {
  return rowsBy[subject](nodes).sort((a, b) => compare(a, b, 'cpu_millicores') || compare(a, b, 'memory_bytes'));
}

const rowsBy: Record<Subject, (nodes: readonly { nodeId: string; load: NodeLoad }[]) => Row[]> = {
  nodes: (nodes) =>
    nodes.map(({ nodeId, load }) => ({
      node_id: nodeId,
      instances: load.instances.length,
      ...sumOfLoads([load]),
      ...nearestLimits([load]),
      disks: load.disks,
    })),
  instances: (nodes) =>
    nodes.flatMap(({ nodeId, load }) =>
      load.instances.map((instance) => ({ node_id: nodeId, ...instance, ...nearestLimits([instance]) })),
    ),
  services: (nodes) => {
    const all = Map.groupBy(
      nodes.flatMap(({ load }) => load.instances),
      ({ service }) => service,
    );
    return [...all].map(([service, group]) => ({
      service,
      instances: group.length,
      ...sumOfLoads(group),
      ...nearestLimits(group),
    }));
  },
};

function compare(a: Load, b: Load, name: keyof Load): number {
  return (b[name] ?? -1) - (a[name] ?? -1);
}

/** Sums up loads. A value is absent if one of its parts is. */
function sumOfLoads(all: readonly Load[]): Load {
  const sums = loadNames.map(
    (name) => [name, all.reduce((sum, amounts) => sum + (amounts[name] ?? Number.NaN), 0)] as const,
  );
  return Object.fromEntries(sums.filter(([, sum]) => !Number.isNaN(sum)));
}

/** Returns for each resource the highest share of its limit that one of these uses, and that limit. */
function nearestLimits(all: readonly Limited[]): Pick<Row, 'resources' | 'shares'> {
  const resources: Resources = {};
  const shares: Row['shares'] = {};
  for (const name of resourceNames) {
    for (const limited of all) {
      const limit = limited.resources[name];
      if (limit === undefined) continue;
      const share = Math.round(((limited[name] ?? Number.NaN) / limit) * 1000) / 1000;
      // If the usage is unknown, only the limit is shown.
      if (Number.isNaN(share)) resources[name] ??= limit;
      else if (share >= (shares[name] ?? 0)) [resources[name], shares[name]] = [limit, share];
    }
  }
  return { resources, shares };
}
