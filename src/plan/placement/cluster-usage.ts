// The usage of a cluster: ports by machine, resources and instances by node, shared ports by node and service.
// Guarantees: evaluated only if something is placed or allocated. The changes of a plan can be reverted, and the usage
// of a single service can be replaced, so that the next plan costs only as much as has changed (usage-cache.ts).
import { calledName } from '#model/core/address.ts';
import { appAddrOf, portRangeOf } from '#model/nodes/defaults.ts';
import type { Assignment, Node, ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import type { NodeView, NodeViews } from '#plan/core/cluster/node-view.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { Checkpoint } from './checkpoint.ts';
import {
  countAssignment,
  countIn,
  type Fleet,
  hashText,
  holdShared,
  bridgeAddressOf,
  localAddressOf,
  type NodeUse,
  sharedPorts,
} from './node-usage.ts';
import { MachinePorts, portKeyOf, portPairsOf, publicPortsOf } from './ports.ts';

type LocalPorts = NonNullable<ServiceInstance['local_ports']>;

/** Records of one service that count as usage. */
interface Held {
  assignments: Assignment[];
  /** Without a valid assignment. */
  instances: ServiceInstance[];
}

/** The usage of all services, kept by service so that one can be replaced alone. */
export class ClusterUsage {
  readonly fleet: Fleet;
  /** Whether all usage is on nodes with a valid record. */
  placed = true;
  readonly #uses = new Map<string, NodeUse>();
  readonly #machines = new Map<string, MachinePorts>();
  readonly #portsOnUnknownMachines = new Set<number>();
  readonly #services = new Map<string, Held>();
  readonly #checkpoint = new Checkpoint();

  constructor(snapshot: ClusterSnapshot, nodes: NodeViews) {
    for (const view of nodes.known) {
      const node = view.entry?.record;
      if (node)
        this.#uses.set(
          view.id,
          createNodeUse(snapshot, this.#machines, this.#portsOnUnknownMachines, view, node, this.#checkpoint),
        );
    }
    this.fleet = {
      uses: [...this.#uses.values()],
      use: (nodeId) => this.#uses.get(nodeId),
      releases: 0,
      count: (nodeId, service, resources, sign) => {
        const use = this.#uses.get(nodeId);
        if (use) countIn(use, service, resources, sign);
      },
    };
    const { assignments, instances } = snapshot.tables;
    const lastValid = lastValidAssignments(snapshot);
    for (const name of new Set([...assignments.keys(), ...instances.keys(), ...lastValid.keys()]))
      this.#add(snapshot, name, lastValid.get(name));
  }

  /** Replaces the usage of some services. */
  renew(snapshot: ClusterSnapshot, names: readonly string[]): void {
    const lastValid = lastValidAssignments(snapshot);
    for (const name of names) {
      this.#drop(name);
      this.#add(snapshot, name, lastValid.get(name));
    }
  }

  /**
   * Adds what a service's assignments use, and its instances that have no assignment. `lastValid`: the last valid state
   * of its assignments that are now broken.
   */
  #add({ memory, tables }: ClusterSnapshot, name: string, lastValid: readonly Assignment[] = []): void {
    const existing = [...(tables.assignments.get(name)?.values() ?? [])].map(({ record }) => record);
    const instances = [...(tables.instances.get(name)?.values() ?? [])].map(({ record }) => record);
    const isAssigned = ({ instance_id, node_id, service }: ServiceInstance): boolean => {
      const key = keyOf(tables.clusterId, 'assignment', node_id, service, instance_id);
      return tables.assignments.get(service)?.has(key) === true || memory.recall.assignments.has(key);
    };
    const held: Held = {
      assignments: [...existing, ...lastValid],
      instances: instances.filter((record) => !isAssigned(record)),
    };
    for (const record of held.assignments) this.#addAssignment(tables, record);
    for (const record of held.instances) this.#addInstance(tables, record);
    this.#services.set(name, held);
  }

  /** Removes all usage of a service. */
  #drop(name: string): void {
    const held = this.#services.get(name);
    if (!held) return;
    this.#services.delete(name);
    for (const record of held.assignments) {
      const use = this.#uses.get(record.node_id);
      if (!use) continue;
      countAssignment(use, record, -1);
      dropShared(use, name);
    }
    for (const record of held.instances) {
      const use = this.#uses.get(record.node_id);
      if (!use) continue;
      for (const { app, mesh } of portPairsOf(record)) {
        use.ports.release(appAddrOf(use.node), app);
        if (mesh !== undefined) use.ports.release(record.ip, mesh);
      }
      dropShared(use, name);
    }
  }

  /** Applies changes of the nodes; returns false if they affect the usage, which must then be evaluated again. */
  follow(nodes: NodeViews): boolean {
    if (nodes.known.length !== this.#uses.size) return false;
    for (const view of nodes.known) {
      const use = this.#uses.get(view.id);
      const node = view.entry?.record;
      if (!use || !node) return false;
      // The machine may also come from the agent's liveness record.
      if (use.view.machine !== view.machine || (use.node !== node && !hasSameAddressesAndPorts(use, node)))
        return false;
      use.view = view;
      use.node = node;
    }
    return true;
  }

  #addAssignment(tables: ClusterTables, record: Assignment): void {
    const use = this.#uses.get(record.node_id);
    if (!use) return eachPort(record, (addr, port) => this.#takePortOfUnknownNode(tables, record.node_id, addr, port));
    countAssignment(use, record, 1);
    shareLocal(use, record.service, record.mesh, [localAddressOf(use, record.service, record.run)]);
  }

  /**
   * Counts the ports of an instance without a valid assignment (no agent, not adopted yet, broken): it still uses them.
   */
  #addInstance(tables: ClusterTables, record: ServiceInstance): void {
    const use = this.#uses.get(record.node_id);
    const local = record.local_ports ?? {};
    if (use) {
      for (const { app, mesh } of portPairsOf(record)) {
        use.ports.take(appAddrOf(use.node), app);
        if (mesh !== undefined) use.ports.take(record.ip, mesh);
      }
      // Its driver is unknown: the ports count for both addresses.
      const addresses = [appAddrOf(use.node), bridgeAddressOf(use, record.service)];
      shareLocal(use, record.service, local, addresses);
      return;
    }
    const pairs = portPairsOf(record);
    const ports = [...pairs.map(({ app }) => app), local.control, ...(local.upstreams ?? []).map(({ bind }) => bind)];
    for (const port of ports)
      if (port !== undefined) this.#takePortOfUnknownNode(tables, record.node_id, '127.0.0.1', port);
    for (const { mesh } of pairs)
      if (mesh !== undefined) this.#takePortOfUnknownNode(tables, record.node_id, record.ip, mesh);
  }

  /**
   * Takes a port on a node whose record is broken or missing. If its machine is unknown, the port is taken on all
   * machines.
   */
  #takePortOfUnknownNode(tables: ClusterTables, nodeId: string, addr: string, port: number): void {
    this.placed = false;
    const ports = this.#machines.get(machineOf(tables, nodeId));
    if (ports) ports.take(addr, port);
    else this.#portsOnUnknownMachines.add(port);
  }

  /** Starts a plan, which may change the fleet; `restore` reverts its changes. */
  begin(): void {
    this.#checkpoint.begin();
  }

  restore(): void {
    this.#checkpoint.restore();
    this.fleet.releases = 0;
  }
}

/** Returns the last valid state of assignments that are now broken, by service: their instances still run. */
function lastValidAssignments({ memory }: ClusterSnapshot): Map<string, Assignment[]> {
  return Map.groupBy(memory.recall.assignments.values(), ({ service }) => service);
}

/** Checks whether the instances on a node use the same addresses and ports after a change of its record. */
function hasSameAddressesAndPorts({ node: before, range }: NodeUse, node: Node): boolean {
  const { from, to } = portRangeOf(node);
  return appAddrOf(before) === appAddrOf(node) && before.ip === node.ip && range.from === from && range.to === to;
}

/** Releases the local ports that the instances of a service share on a node. */
function dropShared(use: NodeUse, service: string): void {
  for (const [addr, ports] of use.shared.get(service)?.held ?? [])
    for (const port of ports) use.ports.release(addr, port);
  use.shared.delete(service);
}

/** Returns the empty usage of a node. The nodes of one machine share their ports through `machines`. */
function createNodeUse(
  snapshot: ClusterSnapshot,
  machines: Map<string, MachinePorts>,
  portsOnUnknownMachines: ReadonlySet<number>,
  view: NodeView,
  node: Node,
  checkpoint: Checkpoint,
): NodeUse {
  let ports = machines.get(view.machine);
  if (!ports) {
    const avoided = snapshot.memory.avoidedPorts.get(view.machine) ?? new Map<number, number>();
    const stillAvoided = [...avoided].filter(([, untilMs]) => untilMs > snapshot.monotonicMs).map(([port]) => port);
    ports = new MachinePorts(stillAvoided, portsOnUnknownMachines, checkpoint);
    machines.set(view.machine, ports);
  }
  return {
    view,
    node,
    ports,
    range: portRangeOf(node),
    cpu: 0,
    memory: 0,
    instances: 0,
    byService: new Map(),
    shared: new Map(),
    allocated: new Map(),
    quotas: snapshot.tables.quotas,
    tie: hashText(view.id),
    checkpoint,
  };
}

/**
 * Takes the control port and the upstream ports that the instances of a service share on a node, at each of
 * `addresses`. If instances disagree about a port, all are taken, and the lowest becomes the shared one.
 */
function shareLocal(
  use: NodeUse,
  service: string,
  { control, upstreams }: LocalPorts,
  addresses: readonly string[],
): void {
  const ports = sharedPorts(use, service);
  const hold = (port: number): void => {
    for (const addr of addresses) holdShared(use, ports, addr, port);
  };
  if (control !== undefined) {
    hold(control);
    ports.control = Math.min(control, ports.control ?? control);
  }
  for (const { bind, ...upstream } of upstreams ?? []) {
    const called = calledName(upstream);
    hold(bind);
    ports.upstreams.set(called, Math.min(bind, ports.upstreams.get(called) ?? bind));
  }
}

/** Calls `each` for every address and port that an assignment occupies on its node. */
function eachPort(
  { app, extra_ports: extra = [], mesh, run }: Assignment,
  each: (addr: string, port: number) => void,
): void {
  const addr = app?.addr ?? '127.0.0.1';
  if (app) each(addr, app.port);
  if (mesh.bind) each(mesh.bind.addr, mesh.bind.port);
  for (const { app_port: port, mesh_port: meshPort } of extra) {
    each(addr, port);
    if (mesh.bind && meshPort !== undefined) each(mesh.bind.addr, meshPort);
  }
  for (const port of publicPortsOf(mesh, run)) each(port.addr, portKeyOf(port));
  if (mesh.control !== undefined) each(addr, mesh.control);
  for (const { bind } of mesh.upstreams ?? []) each(addr, bind);
}
