// Explains why a node can't run one more instance of a service, and what uses its ports.
import type { Assignment, Node } from '#model/core/generated.ts';
import { isSamePort, machinePortsOf } from '#model/network/publish.ts';
import { sentenceOf } from '#model/explain/reasons.ts';
import type { PlanContext } from './context.ts';
import { filters, type PlacementFilter, type PortAt } from './filters.ts';
import { heldAddressOf, localAddressOf, type NodeUse } from './node-usage.ts';
import { machinePortOf } from './ports.ts';
import type { PlacementRequest } from './request.ts';

/** Explains in a sentence why the filter refuses the node. */
export function lackText(
  context: PlanContext,
  filter: PlacementFilter,
  use: NodeUse,
  request: PlacementRequest,
): string {
  return sentenceOf(filters[filter].explain(use, request, (node, at) => portUser(context, node, at)?.text));
}

/** What uses a port, for messages. */
export interface PortUser {
  service: string;
  /** `web-0`, `an upstream of web`. */
  text: string;
}

/** Returns the service that uses a port at an address of a node's machine, according to assignments. */
export function portUser({ nodes, snapshot }: PlanContext, { view }: NodeUse, at: PortAt): PortUser | undefined {
  for (const row of snapshot.tables.assignments.values())
    for (const { record } of row.values()) {
      const node = nodes.get(record.node_id);
      const text = node.machine === view.machine && node.entry ? useText(record, node.entry.record, at) : undefined;
      if (text !== undefined) return { service: record.service, text };
    }
  return undefined;
}

/** Names the part of an assignment that uses a port, such as its app or its sidecar; undefined if none does. */
function useText(record: Assignment, node: Node, { addr, port, protocol = 'tcp' }: PortAt): string | undefined {
  const { app, extra_ports: extra = [], instance_id: id, mesh, service } = record;
  if (machinePortsOf(record.run).some((candidate) => isSamePort(candidate, { addr, port, protocol }))) return id;
  const route = mesh.streams?.find((stream) => isSamePort(machinePortOf(stream), { addr, port, protocol }));
  if (route) return `a route of ${route.service}`;
  if (protocol === 'udp') return undefined;
  const overlapsAddress = (other: string | undefined): boolean =>
    other === addr || (other !== undefined && [other, addr].includes('0.0.0.0'));
  if (
    overlapsAddress(app && heldAddressOf(record.run, app.addr)) &&
    app &&
    [app.port, ...extra.map((port) => port.app_port)].includes(port)
  )
    return id;
  if (
    mesh.bind &&
    overlapsAddress(mesh.bind.addr) &&
    [mesh.bind.port, ...extra.map((port) => port.mesh_port)].includes(port)
  )
    return `the sidecar of ${id}`;
  if (!overlapsAddress(localAddressOf({ node }, service, record.run))) return undefined;
  if (mesh.control === port) return `the sidecar of ${service}`;
  return (mesh.upstreams ?? []).some(({ bind }) => bind === port) ? `an upstream of ${service}` : undefined;
}
