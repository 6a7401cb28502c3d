// Lists what is left on a draining node, and why it is still there, for the controller and the CLI.
// Guarantees: omits nothing that may still be there. An instance with a broken record counts on the nodes of its
// assignments or, if its node is unknown, on every node. The mesh's own assignment of an ingress node does not count.
import type { InvalidRecord } from '#model/store/entry.ts';
import type { Condition, ServiceInstance } from '#model/core/generated.ts';
import { explain, reasonOf, reasonTextOf, sentenceOf } from '#model/explain/reasons.ts';
import { reservedService } from '#model/network/rules.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { explainMove, activeMoveOf } from '#plan/volumes/move-record.ts';
import { dataOn } from '#plan/volumes/placement.ts';

/** An instance that keeps a draining node from being empty. */
export interface LeftOver {
  service: string;
  instance: string;
  /** Undefined if it is unreadable, or if there is only an assignment. */
  record: ServiceInstance | undefined;
  /** What is broken, as text. */
  broken?: string;
}

/**
 * Returns the remaining instances on each node in `nodeIds`. It merges instance records and assignments, including
 * invalid ones.
 */
export function leftOnNodes(tables: ClusterTables, nodeIds: ReadonlySet<string>): Map<string, LeftOver[]> {
  const remainingByNode = new Map<string, Map<string, LeftOver>>(
    [...nodeIds].map((node) => [node, new Map<string, LeftOver>()]),
  );
  const add = (node: string, leftover: LeftOver): void => {
    const row = remainingByNode.get(node);
    const name = `${leftover.service}/${leftover.instance}`;
    const known = row?.get(name);
    if (!row || leftover.service === reservedService) return;
    const record = known?.record ?? leftover.record;
    const broken = known?.broken ?? leftover.broken;
    row.set(name, { ...leftover, record, ...(broken !== undefined && { broken }) });
  };
  for (const row of tables.instances.values())
    for (const { record } of row.values())
      add(record.node_id, { service: record.service, instance: record.instance_id, record });
  for (const row of tables.assignments.values())
    for (const { record } of row.values())
      add(record.node_id, { service: record.service, instance: record.instance_id, record: undefined });
  const brokenInstances: InvalidRecord[] = [];
  for (const broken of tables.invalid.values()) {
    const { service = '', instance_id: instance = '', node_id: node } = broken.ids;
    if (broken.kind === 'assignment')
      add(node ?? '', { service, instance, record: undefined, broken: 'its assignment is invalid' });
    else if (broken.kind === 'instance') brokenInstances.push(broken);
  }
  for (const broken of brokenInstances) {
    const { service = '', instance_id: instance = '' } = broken.ids;
    const nodes = possibleNodesOf(tables, broken);
    const affectedNodes = nodes.length > 0 ? nodes : [...nodeIds];
    const problem = nodes.length > 0 ? 'its record is invalid' : 'its record is invalid, so its node is unknown';
    for (const node of affectedNodes) add(node, { service, instance, record: undefined, broken: problem });
  }
  return new Map([...remainingByNode].map(([node, row]) => [node, [...row.values()].sort(byName)]));
}

/**
 * Returns the nodes that may have a broken instance: those of its assignments, or else the node that its text still
 * names.
 */
function possibleNodesOf(tables: ClusterTables, { ids, text }: InvalidRecord): string[] {
  const { service = '', instance_id: instance = '' } = ids;
  const nodes = new Set<string>();
  for (const { record } of tables.assignments.get(service)?.values() ?? [])
    if (record.instance_id === instance) nodes.add(record.node_id);
  for (const other of tables.invalid.values()) {
    if (other.kind !== 'assignment' || other.ids['service'] !== service || other.ids['instance_id'] !== instance)
      continue;
    if (other.ids['node_id'] !== undefined) nodes.add(other.ids['node_id']);
  }
  if (nodes.size > 0) return [...nodes];
  const named = /"node_id"\s*:\s*"([^"]+)"/.exec(text ?? '')?.[1];
  return named === undefined ? [] : [named];
}

function byName(a: LeftOver, b: LeftOver): number {
  return a.service < b.service ? -1 : a.service > b.service ? 1 : a.instance < b.instance ? -1 : 1;
}

/** Returns the message for a node without remaining instances. */
export function emptyText(tables: Pick<ClusterTables, 'liveness' | 'nodes' | 'volumes'>, nodeId: string): string {
  const { floating } = tables.nodes.get(nodeId)?.record ?? {};
  const text = sentenceOf(reasonOf('done', { volumes: dataOn(tables, nodeId) }));
  return floating?.state === 'holding' && tables.liveness.has(nodeId)
    ? `${text}. But no other node has taken the floating address: ${floating.address} may fail without this one`
    : text;
}

/** Explains why an instance is still on its draining node. */
export function whyStillOnNode(
  tables: ClusterTables,
  { service, record, broken }: LeftOver,
): Pick<Condition, 'details' | 'message' | 'reason'> {
  if (broken !== undefined) return { reason: 'invalid_record', message: broken };
  if (!record) return explain('no_instance_record');
  const move = record.job ? undefined : activeMoveOf(tables, { service, slot: record.slot ?? -1 });
  if (move) return explainMove(tables, move);
  if ((record.desired ?? 'running') !== 'running')
    return explain('ending', { state: record.state, problem: reasonTextOf(record) });
  if (record.job) return explain('task_running', { job: service });
  for (const other of tables.invalid.values())
    if (other.kind === 'service' && other.ids['name'] === service)
      return { reason: 'invalid_record', message: 'the record of its service is invalid' };
  if (!tables.services.has(service)) return explain('service_deleted');
  if (tables.services.get(service)?.record.run === undefined) return explain('unmanaged');
  if (tables.services.get(service)?.record.mode === 'global') return explain('leaves_last');
  const blocked = (tables.statuses.get(service)?.record.blocked ?? []).filter(
    ({ slot }) => slot === undefined || slot === record.slot,
  );
  const [mostSpecific] = [...blocked].sort((a, b) => Number(a.slot === undefined) - Number(b.slot === undefined));
  return mostSpecific ?? explain('replacement_pending');
}
