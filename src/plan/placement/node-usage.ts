// The usage of one node: its ports, resources and instances, and the ports that the instances of a service share.
// Guarantees: updated with each decision of a plan, so that two decisions never use the same port or the same memory.
import { appAddrOf } from '#model/nodes/defaults.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, Node, Resources, Run } from '#model/core/generated.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import type { Quotas } from '#model/placement/shares.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import type { Checkpoint } from './checkpoint.ts';
import { type MachinePorts, portKeyOf, type PortRange, publicPortsOf } from './ports.ts';

/** Ports that all instances of a service on one node share. */
export interface SharedPorts {
  control: number | undefined;
  /** Called service → local port. */
  upstreams: Map<string, number>;
  /** Address → shared ports that are taken there, each once. */
  held: Map<string, Set<number>>;
}

/** What the instances of one service count against the shares of their stack on a node. */
export interface Allocated {
  stack: string | undefined;
  instances: number;
  /** Of the node's range, without the ports that they share. */
  ports: number;
}

/** What the instances on a node have allocated, including those that this plan adds. */
export interface NodeUse {
  view: NodeView;
  node: Node;
  ports: MachinePorts;
  range: PortRange;
  cpu: number;
  memory: number;
  instances: number;
  /** Instances by service. */
  byService: Map<string, number>;
  /** Shared ports by service. */
  shared: Map<string, SharedPorts>;
  /** By service. */
  allocated: Map<string, Allocated>;
  /** Those of the cluster, which say how much of the node a stack may have. */
  quotas: Quotas;
  /** A number derived from the id, for ties. */
  tie: number;
  checkpoint: Checkpoint;
}

/** The allocations of all nodes in one plan. */
export interface Fleet {
  uses: readonly NodeUse[];
  use(nodeId: string): NodeUse | undefined;
  /** How often this plan released usage or counted it again. While the number stays the same, nodes only fill up. */
  releases: number;
  /** Adds an instance to the usage; with sign -1, removes it. */
  count(nodeId: string, service: string, resources: Resources | undefined, sign: 1 | -1): void;
}

/**
 * Identifies the address of a service's local ports: its containers have their own bridge, and others share the address
 * of the node's apps. `run`: undefined if the agent does not run the app.
 */
export function localAddressOf({ node }: Pick<NodeUse, 'node'>, service: string, run: Run | undefined): string {
  return run && abilitiesOf(run).hasOwnNetwork ? bridgeAddressOf({ node }, service) : appAddrOf(node);
}

/**
 * Returns the address at which an app that is reached at `addr` occupies its ports. On the host network, it may listen
 * on all.
 */
export function heldAddressOf(run: Run | undefined, addr: string): string {
  return run?.network === 'host' ? '0.0.0.0' : addr;
}

/** Returns a placeholder for the address of a service's bridge, which only the node knows. */
export function bridgeAddressOf({ node }: Pick<NodeUse, 'node'>, service: string): string {
  return `bridge of ${service} on ${node.node_id}`;
}

/** Checks whether a service uses, or may use, a port for its local calls at an address. */
export function mayShare({ ports, shared }: NodeUse, service: string, addr: string, port: number): boolean {
  return shared.get(service)?.held.get(addr)?.has(port) === true || ports.isFree(addr, port);
}

/** Records a port that all instances of a service share; takes it unless it was allocated just now. */
export function holdShared(use: NodeUse, { held }: SharedPorts, addr: string, port: number, isTaken = false): void {
  const ports = held.get(addr) ?? new Set();
  if (!ports.has(port) && !isTaken) use.ports.take(addr, port);
  held.set(addr, ports.add(port));
}

/** Returns the ports that a service's instances share on a node. A caller that allocates a port adds it here. */
export function sharedPorts(use: NodeUse, service: string): SharedPorts {
  // The caller may change the result.
  saveUse(use);
  let ports = use.shared.get(service);
  if (!ports) {
    ports = { control: undefined, upstreams: new Map(), held: new Map() };
    use.shared.set(service, ports);
  }
  return ports;
}

/** Saves a node's usage in the checkpoint before it changes, so that the changes of the plan can be reverted. */
function saveUse(use: NodeUse): void {
  use.checkpoint.save(use, () => {
    const { cpu, instances, memory, node } = use;
    const byService = new Map(use.byService);
    const allocated = new Map(use.allocated);
    const shared = new Map([...use.shared].map(([service, ports]) => [service, copyShared(ports)]));
    return () => Object.assign(use, { cpu, instances, memory, node, byService, allocated, shared });
  });
}

function copyShared({ control, held, upstreams }: SharedPorts): SharedPorts {
  return {
    control,
    upstreams: new Map(upstreams),
    held: new Map([...held].map(([addr, ports]) => [addr, new Set(ports)])),
  };
}

/** Adds an instance to the usage; with sign -1, removes it. */
export function countIn(use: NodeUse, service: string, resources: Resources | undefined, sign: 1 | -1): void {
  saveUse(use);
  use.instances += sign;
  const count = (use.byService.get(service) ?? 0) + sign;
  if (count === 0) use.byService.delete(service);
  else use.byService.set(service, count);
  use.cpu += sign * (resources?.cpu_millicores ?? 0);
  use.memory += sign * (resources?.memory_bytes ?? 0);
}

/** Counts an instance and its ports for its stack; with sign -1, removes them. */
export function countAllocated(
  use: NodeUse,
  { service, stack }: Pick<Assignment, 'service'> & Pick<Allocated, 'stack'>,
  ports: number,
  sign: 1 | -1,
): void {
  saveUse(use);
  const before = use.allocated.get(service) ?? { instances: 0, ports: 0 };
  const after = { stack, instances: before.instances + sign, ports: before.ports + sign * ports };
  if (after.instances === 0) use.allocated.delete(service);
  else use.allocated.set(service, after);
}

/** Counts those of these TCP ports, and of the published ones, that are in a node's range. */
export function countInRange(
  { from, to }: PortRange,
  ports: readonly (number | undefined)[],
  run: Run | undefined,
): number {
  const published = machinePortsOf(run).flatMap(({ port, protocol }) => (protocol === 'udp' ? [] : [port]));
  return [...ports, ...published].filter((port) => port !== undefined && port >= from && port <= to).length;
}

/** Counts the ports of a node's range that only this assignment uses. */
export function ownPortCountOf(range: PortRange, { app, extra_ports: extra = [], mesh, run }: Assignment): number {
  const ports = [app?.port, mesh.bind?.port, ...extra.flatMap((port) => [port.app_port, port.mesh_port])];
  return countInRange(range, ports, run);
}

/** Counts copies that a move will bring as marked, before the agent of the target reports their marks. */
export function markArriving(use: NodeUse, volumes: readonly string[]): void {
  saveUse(use);
  use.node = { ...use.node, marked_volumes: [...(use.node.marked_volumes ?? []), ...volumes] };
}

/** Takes what only this assignment uses; with sign -1, releases it. */
export function countAssignment(use: NodeUse, assignment: Assignment, sign: 1 | -1): void {
  const { app, extra_ports: extra = [], mesh, resources, run, service, stack } = assignment;
  const change = sign === 1 ? 'take' : 'release';
  if (app) {
    countIn(use, service, resources, sign);
    if (assignment.managed) countAllocated(use, { service, stack }, ownPortCountOf(use.range, assignment), sign);
    const addr = heldAddressOf(run, app.addr);
    use.ports[change](addr, app.port);
    for (const { app_port: port } of extra) use.ports[change](addr, port);
  }
  for (const port of publicPortsOf(mesh, run)) use.ports[change](port.addr, portKeyOf(port));
  for (const { mesh_port: port } of extra) if (port !== undefined) use.ports[change](use.node.ip, port);
  if (mesh.bind) use.ports[change](use.node.ip, mesh.bind.port);
}

/**
 * Runs a search as if ended instances had released their usage. Until their records are deleted, only their successors
 * may use it.
 */
export function withoutAssignments<T>(fleet: Fleet, records: readonly Assignment[], search: () => T): T {
  const count = (sign: 1 | -1): void => {
    for (const record of records) {
      const use = fleet.use(record.node_id);
      if (!use) continue;
      fleet.releases++;
      countAssignment(use, record, sign);
    }
  };
  count(-1);
  const found = search();
  count(1);
  return found;
}

/** Returns a well distributed 32-bit hash (FNV-1a with a final mix): for ties, never for security. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}
