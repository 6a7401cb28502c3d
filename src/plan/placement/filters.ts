// The filters that decide which nodes may run one more instance. Each filter tests a node, explains a refusal, and can
// be relaxed to find out what would help.
// Guarantees: a new filter does not compile without its reason and its relaxation.
import { calledName } from '#model/core/address.ts';
import { bytesText, cpusText } from '#model/core/bytes.ts';
import { appAddrOf } from '#model/nodes/defaults.ts';
import { hostPortsOf } from '#model/network/ports.ts';
import { abilitiesOf, driverOfRun } from '#model/core/drivers.ts';
import type { DriverName, Node, Run, Service } from '#model/core/generated.ts';
import { type MachinePort, machinePortsOf } from '#model/network/publish.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { describeShare, type Share } from '#model/placement/shares.ts';
import { isPlaceable, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { policyRefusal, type PolicyRefusal, type PolicyRequest } from '#plan/grants/node-policy.ts';
import { settingAgainstRemap } from '#plan/volumes/id-remap.ts';
import { usesCopy } from '#plan/volumes/mounts.ts';
import { isImageId } from '#plan/images/reference.ts';
import { exceededShare } from './node-shares.ts';
import { type Fleet, heldAddressOf, localAddressOf, mayShare, type NodeUse } from './node-usage.ts';
import { MachinePorts, portKeyOf } from './ports.ts';
import type { PlacementRequest } from './request.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { type Affinity, hasRoles, isMet, unmetConstraint } from './constraints.ts';

/** A search for a node. */
export interface Search {
  fleet: Fleet;
  request: PlacementRequest;
}

/** Names the user of a port, if a record shows it. */
export type PortUsers = (use: NodeUse, at: PortAt) => string | undefined;

/** A port at one address of a machine. */
export interface PortAt {
  addr: string;
  port: number;
  /** Default: TCP. */
  protocol?: MachinePort['protocol'];
}

interface Filter {
  /**
   * `service`: tested once per service. `instance`: tested for each instance, as the previous ones change the result.
   */
  readonly scope: 'service' | 'instance';
  /** Checks whether a node passes the filter. `same`: instances of the service on the node, draining ones included. */
  fits(use: NodeUse, request: PlacementRequest, same: number): boolean;
  /** Completes the message `2 do not …`, for example with `have port 8080 free`. */
  lack(request: PlacementRequest, refused: readonly NodeUse[]): string;
  /** Returns why the filter refuses a node. */
  explain(use: NodeUse, request: PlacementRequest, users: PortUsers): Reason;
  /** Returns the same search, changed so that this filter passes every node. */
  relax(search: Search): Search;
}

export const filters = {
  active: {
    scope: 'service',
    fits: ({ view }, request) => isPlaceable(viewForRequest(request, view), request.driver),
    lack: (_request, refused) => {
      // The list of nodes shows these as active and alive.
      const closed = refused.filter(({ view }) => view.health === 'alive' && view.intent === 'active').slice(0, 3);
      const causes = closed.map(({ view }) => `${view.id} ${whyNotPlaceable(view)}`).join('; ');
      return `take new instances${causes && ` (${causes})`}`;
    },
    explain: ({ view }, request) =>
      reasonOf('node_closed', { node: view.id, problem: whyNotPlaceable(viewForRequest(request, view)) }),
    relax: (search) => changeNodes(search, ({ view }) => ({ view: inService(view) })),
  },
  driver: {
    scope: 'service',
    fits: ({ node }, { driver }) => !lacksDriver(node, driver),
    lack: ({ driver }) => `run the driver ${driver} (the agent there has ${driver}.enabled = false)`,
    explain: ({ view }, { driver }) => reasonOf('driver_missing', { node: view.id, driver }),
    relax: (search) => changeNodes(search, ({ node: { drivers: _drivers, ...node } }) => ({ node })),
  },
  userns: {
    scope: 'service',
    fits: ({ node }, { run }) => remapRefusal(node, run) === undefined,
    lack: ({ run }) => `allow ${settingAgainstRemap(run)} (Docker there has userns-remap)`,
    explain: ({ view }, { run }) =>
      reasonOf('userns_excludes', { node: view.id, setting: settingAgainstRemap(run) ?? '' }),
    relax: (search) => changeNodes(search, ({ node: { has_userns_remap: _remap, ...node } }) => ({ node })),
  },
  policy: {
    scope: 'service',
    fits: ({ node }, request) => nodePolicyRefusal(node, request) === undefined,
    lack: (request, refused) => {
      const values = refused
        .map(({ node }) => nodePolicyRefusal(node, request))
        .map((refusal) => `${refusal?.value} (policy.${refusal?.rule})`);
      return `allow ${[...new Set(values)].sort().join(' or ')}`;
    },
    explain: ({ node, view }, request) => {
      const { rule = '', value = '' } = nodePolicyRefusal(node, request) ?? {};
      return reasonOf('policy_excludes', { node: view.id, rule, value });
    },
    relax: (search) => changeNodes(search, ({ node: { policy: _policy, ...node } }) => ({ node })),
  },
  bound: {
    scope: 'instance',
    fits: ({ view }, { boundTo }) => boundTo === undefined || view.id === boundTo,
    lack: () => 'have its data',
    explain: ({ view }) => reasonOf('data_elsewhere', { node: view.id }),
    relax: (search) => changeRequest(search, { boundTo: undefined }),
  },
  roles: {
    scope: 'service',
    fits: ({ node }, { placement }) => hasRoles(placement, node),
    lack: ({ placement: { roles = [] } }) => `have the role ${roles.join(' and ')}`,
    explain: ({ node, view }, { placement }) =>
      reasonOf('roles_missing', {
        node: view.id,
        roles: (placement.roles ?? []).filter((role) => !node.roles?.includes(role)),
      }),
    relax: (search) => changePlacement(search, { roles: [] }),
  },
  constraints: {
    scope: 'service',
    fits: ({ node }, { placement }) => !unmetConstraint(placement, node),
    lack: ({ placement }, refused) =>
      `meet ${either(refused.flatMap(({ node }) => unmetConstraint(placement, node)?.text ?? []))}`,
    explain: ({ node, view }, { placement }) => {
      const { problem, text: constraint = '' } = unmetConstraint(placement, node) ?? {};
      return problem === undefined
        ? reasonOf('constraint_unmet', { node: view.id, constraint, facts: factsFor(constraint, node) })
        : reasonOf('constraint_failed', { node: view.id, constraint, problem });
    },
    relax: (search) => changePlacement(search, { constraints: [] }),
  },
  architecture: {
    scope: 'instance',
    fits: ({ node }, { architectures }) => !lacksArchitecture(node, architectures),
    lack: ({ architectures = [] }) => `have an architecture of its image (${architectures.join(', ')})`,
    explain: ({ node, view }, { architectures = [] }) =>
      reasonOf('architecture_missing', { node: view.id, arch: node.arch ?? '', architectures: [...architectures] }),
    relax: (search) => changeRequest(search, { architectures: undefined }),
  },
  affinity: {
    scope: 'instance',
    fits: (use, request) => !unmetAffinity(use, request),
    lack: (request, refused) => {
      const unmet = refused.flatMap((use) => unmetAffinity(use, request) ?? []);
      return either(
        unmet.map(({ isNegated, service }) => (isNegated ? `keep it apart from ${service}` : `run ${service}`)),
      );
    },
    explain: (use, request) => {
      const { isNegated = false, service = '' } = unmetAffinity(use, request) ?? {};
      return reasonOf('affinity_unmet', {
        node: use.view.id,
        ...(isNegated ? { apart: service } : { beside: service }),
      });
    },
    relax: (search) => changeRequest(search, { affinities: [] }),
  },
  image: {
    scope: 'instance',
    fits: ({ node }, { run, senders }) => !lacksImage(node, run, senders),
    lack: () => 'have its image',
    explain: ({ view }) => reasonOf('image_elsewhere', { node: view.id }),
    relax: (search) =>
      changeNodes(search, ({ node }) => ({ node: { ...node, images: [search.request.run.image ?? ''] } })),
  },
  ports: {
    scope: 'instance',
    fits: (use, request) => !missingPort(use, request) && use.ports.hasFree(use.range, portsNeeded(use, request)),
    lack: (request, refused) => {
      const missing = refused.map((use) => missingPort(use, request)?.port);
      return `have ${[...new Set(missing.map((port) => (port === undefined ? 'a port' : `port ${port}`)))].sort().join(' or ')} free`;
    },
    explain: (use, request, users) => {
      const missing = missingPort(use, request);
      return reasonOf('no_free_port', { node: use.view.id, port: missing?.port, user: missing && users(use, missing) });
    },
    relax: (search) =>
      changeNodes(search, () => ({ ports: new MachinePorts([], new Set()), range: { from: 1024, to: 65_535 } })),
  },
  share: {
    scope: 'instance',
    fits: (use, request) => !exceededShareOf(use, request),
    lack: (request, refused) =>
      `have room in ${either(refused.flatMap((use) => exceededShareOf(use, request) ?? []).map(describeShare))}`,
    explain: (use, request) => {
      const share = exceededShareOf(use, request) ?? { pool: '', share: 0 };
      return reasonOf('share_exceeded', { ...share, what: `one more instance on ${use.view.id}` });
    },
    relax: (search) => changeNodes(search, () => ({ allocated: new Map(), quotas: new Map() })),
  },
  resources: {
    scope: 'instance',
    fits: (use, request) => !lacksCpu(use, request) && !lacksMemory(use, request),
    lack: (request, refused) => {
      const { cpu_millicores: cpu = 0, memory_bytes: memory = 0 } = request.resources;
      const cpus = refused.filter((use) => lacksCpu(use, request)).map(freeCpu);
      const memories = refused.filter((use) => lacksMemory(use, request)).map(freeMemory);
      const lacks = [
        ...(cpus.length > 0 ? [`${cpusText(cpu)} free (at most ${Math.max(...cpus) / 1000})`] : []),
        ...(memories.length > 0
          ? [`${bytesText(memory)} of memory free (at most ${bytesText(Math.max(...memories))})`]
          : []),
      ];
      return `have ${lacks.join(' or ')}`;
    },
    explain: (use, request) => {
      const { capacity = {} } = use.node;
      const { cpu_millicores: cpu = 0, memory_bytes: memory = 0 } = capacity;
      return reasonOf('capacity_short', {
        node: use.view.id,
        ...(lacksCpu(use, request) && { cpu, cpu_free: freeCpu(use), cpu_requested: request.resources.cpu_millicores }),
        ...(lacksMemory(use, request) && {
          memory,
          memory_free: freeMemory(use),
          memory_requested: request.resources.memory_bytes,
        }),
      });
    },
    relax: (search) => changeRequest(search, { resources: {} }),
  },
  disks: {
    scope: 'instance',
    fits: ({ node }, { claims, disks }) => !claims.lackOn(node, disks),
    lack: ({ claims, disks }, refused) => {
      const lacks = refused.flatMap(({ node }) => claims.lackOn(node, disks) ?? []);
      const pools = [...new Set(lacks.map(({ pool }) => pool))].sort().join(' or ');
      if (lacks.every(({ code }) => code === 'pool_union')) return `allow a database in the mergerfs pool ${pools}`;
      if (lacks.every(({ code }) => code === 'pool_unknown')) return `have the pool ${pools}`;
      return `have room in the pool ${pools}`;
    },
    explain: ({ node, view }, { claims, disks }) => {
      const { code, ...lack } = claims.lackOn(node, disks) ?? { code: 'pool_unknown', pool: '' };
      return reasonOf(code, { node: view.id, ...lack });
    },
    relax: (search) => changeRequest(search, { disks: {} }),
  },
  marks: {
    scope: 'instance',
    fits: ({ node }, request) => markedCopyOn(node, request) === undefined,
    lack: () => 'allow it, because of an outdated or incomplete copy of its volume',
    explain: ({ node }, request) =>
      reasonOf('copy_in_way', { node: node.node_id, volume: markedCopyOn(node, request) ?? '' }),
    relax: (search) => changeNodes(search, ({ node: { marked_volumes: _marked, ...node } }) => ({ node })),
  },
  max_per_node: {
    scope: 'instance',
    fits: (_use, { placement: { max_per_node: maxPerNode } }, same) => maxPerNode === undefined || same < maxPerNode,
    lack: ({ placement }) => `take another instance (max_per_node is ${placement.max_per_node})`,
    explain: ({ byService, view }, { placement, service }) =>
      reasonOf('node_full', {
        node: view.id,
        instances: byService.get(service) ?? 0,
        max_per_node: placement.max_per_node ?? 0,
      }),
    relax: (search) => changePlacement(search, { max_per_node: Number.POSITIVE_INFINITY }),
  },
} as const satisfies Record<string, Filter>;

export type PlacementFilter = keyof typeof filters;

const rows = Object.entries(filters) as [PlacementFilter, Filter][];
/** In the order in which a message lists them. */
export const filterNames: readonly PlacementFilter[] = rows.map(([name]) => name);
const byScope = {
  service: rows.filter(([, { scope }]) => scope === 'service'),
  instance: rows.filter(([, { scope }]) => scope === 'instance'),
};

/** Returns the first filter of a scope that refuses a node. */
export function refusedBy(
  scope: Filter['scope'],
  use: NodeUse,
  request: PlacementRequest,
  same: number,
): PlacementFilter | undefined {
  for (const [name, filter] of byScope[scope]) if (!filter.fits(use, request, same)) return name;
  return undefined;
}

// ---------------------------------------------------------------- relaxing

function changeNodes({ fleet, request }: Search, change: (use: NodeUse) => Partial<NodeUse>): Search {
  return { request, fleet: { ...fleet, uses: fleet.uses.map((use) => ({ ...use, ...change(use) })) } };
}

function changeRequest({ fleet, request }: Search, change: Partial<PlacementRequest>): Search {
  return { fleet, request: { ...request, ...change } };
}

function changePlacement(search: Search, change: PlacementRequest['placement']): Search {
  return changeRequest(search, { placement: { ...search.request.placement, ...change } });
}

function inService(view: NodeView): NodeView {
  const entry = view.entry && { ...view.entry, record: { ...view.entry.record, conditions: [] } };
  return { ...view, entry, health: 'alive', intent: 'active' };
}

// ---------------------------------------------------------------- testing

/** Returns the node as active if the request ignores cordons and drains. */
function viewForRequest({ ignoresIntent }: PlacementRequest, view: NodeView): NodeView {
  return ignoresIntent ? { ...view, intent: 'active' } : view;
}

/** Checks whether the node's agent reports that it does not run a driver. Without a report, the node passes. */
export function lacksDriver({ drivers }: Pick<Node, 'drivers'>, driver: DriverName): boolean {
  return drivers !== undefined && !drivers.includes(driver);
}

/** Returns the setting of a container that the node's Docker does not allow, because it has userns-remap. */
export function remapRefusal(node: Pick<Node, 'has_userns_remap'>, run: Run): string | undefined {
  return node.has_userns_remap && abilitiesOf(run).isContainer ? settingAgainstRemap(run) : undefined;
}

/** Returns why a module can't run if no node has its driver, which is off by default. */
export function missingModuleDriver({ run }: Pick<Service, 'run'>, nodes: readonly Node[]): string | undefined {
  if (!run || !abilitiesOf(run).isModule || !nodes.every((node) => lacksDriver(node, driverOfRun(run))))
    return undefined;
  return `no node runs the driver ${run.driver}`;
}

/**
 * Checks whether an instance needs a pushed image that the node neither reports, nor can get from a node of its
 * architecture.
 */
export function lacksImage({ arch, images }: Node, { image = '' }: Run, senders: readonly Node[] = []): boolean {
  return isImageId(image) && !images?.includes(image) && !senders.some((sender) => sender.arch === arch);
}

/**
 * Returns the name of an outdated or incomplete copy of the instance's volume on a node: the agent would not start the
 * instance on it. A copy that a volume record names does not count, as its move soon removes the mark.
 */
export function markedCopyOn(
  node: Node,
  { claims, run, slot }: Pick<PlacementRequest, 'claims' | 'run' | 'slot'>,
): string | undefined {
  return node.marked_volumes?.find(
    (source) => usesCopy({ run, slot }, source) && !claims.isRecorded(node.node_id, source),
  );
}

/** Returns why the node's own policy refuses an instance. Without a reported policy, the node passes. */
export function nodePolicyRefusal({ policy }: Pick<Node, 'policy'>, request: PolicyRequest): PolicyRefusal | undefined {
  if (!policy || Object.keys(policy).length === 0) return undefined;
  const { image_digest: _digest, ...byName } = request;
  return policyRefusal(policy, byName);
}

/**
 * Describes the fields of a node that a constraint reads, for a message; its labels if the constraint names no field.
 */
function factsFor(constraint: string, node: Node): string[] {
  const pairs = (values: object = {}): string[] => Object.entries(values).map(([name, value]) => `${name}=${value}`);
  const { arch, capacity, devices, hostname, labels, node_id: id, roles, system } = node;
  const facts = Object.entries({
    id,
    hostname,
    arch,
    system,
    roles,
    devices,
    capacity: pairs(capacity),
    labels: pairs(labels),
  });
  const referenced = facts.filter(([name]) => constraint.includes(`node.${name}`));
  return (referenced.length > 0 ? referenced : facts.slice(-1)).map(([name, value = []]) =>
    value.length === 0 ? `no ${name}` : `the ${name} ${[value].flat().join(', ')}`,
  );
}

/** Returns the first affinity that keeps an instance from a node. */
export function unmetAffinity({ byService }: NodeUse, { affinities, isTied }: PlacementRequest): Affinity | undefined {
  return isTied ? undefined : affinities.find((affinity) => !isMet(affinity, byService));
}

/** Joins texts with "or", without duplicates, and truncates the result: a status has little room. */
function either(texts: readonly string[]): string {
  return [...new Set(texts)].sort().join(' or ').slice(0, 600);
}

/** Returns the first fixed port of an instance that is in use on a node. */
export function missingPort(use: NodeUse, request: PlacementRequest): PortAt | undefined {
  const { meshMode, run, service, upstreams } = request;
  const appAddr = heldAddressOf(run, meshMode === 'none' ? use.node.ip : appAddrOf(use.node));
  const takenHostPort = hostPortsOf(request).find((port) => !use.ports.isFree(appAddr, port));
  if (takenHostPort !== undefined) return { addr: appAddr, port: takenHostPort };
  const takenPublishedPort = machinePortsOf(run).find((port) => !use.ports.isFree(port.addr, portKeyOf(port)));
  if (takenPublishedPort) return takenPublishedPort;
  const addr = localAddressOf(use, service, run);
  const takenBind = upstreams.find(
    (upstream) => upstream.bind !== undefined && !mayShare(use, service, addr, upstream.bind),
  )?.bind;
  return takenBind === undefined ? undefined : { addr, port: takenBind };
}

/** Returns how many ports must be allocated. The instances of a service on one node share the ports for its calls. */
function portsNeeded(use: NodeUse, { meshMode, ownPorts, run, service, upstreams }: PlacementRequest): number {
  if (meshMode === 'none') return ownPorts;
  const shared = use.shared.get(service);
  const addr = localAddressOf(use, service, run);
  const isMissing = (port: number | undefined): boolean => port === undefined || !mayShare(use, service, addr, port);
  const missing = upstreams.filter(
    (called) => called.bind === undefined && isMissing(shared?.upstreams.get(calledName(called))),
  );
  return ownPorts + (shared?.control === undefined ? 1 : 0) + missing.length;
}

/** Returns the rule that keeps an instance from these nodes, if more capacity on them would not help. */
export function refusingRule(
  request: PlacementRequest,
  refused: ReadonlyMap<PlacementFilter | undefined, readonly NodeUse[]>,
): 'deployers' | 'max_per_node' | 'share' | undefined {
  const byPolicy = refused.get('policy') ?? [];
  if (byPolicy.some(({ node }) => nodePolicyRefusal(node, request)?.rule === 'deployers')) return 'deployers';

  const [filter, ...others] = filterNames.filter((name) => refused.has(name));
  return others.length === 0 && (filter === 'max_per_node' || filter === 'share') ? filter : undefined;
}

/** Returns the share of its stack that one more instance would exceed on a node. */
export const exceededShareOf = (use: NodeUse, request: PlacementRequest): Share | undefined =>
  exceededShare(use, request, portsNeeded(use, request));

/** Returns a node's free CPU, at least 0: instances can use more than a node has, if its capacity was lowered. */
const freeCpu = ({ cpu, node }: NodeUse): number => Math.max(0, (node.capacity?.cpu_millicores ?? 0) - cpu);
const freeMemory = ({ memory, node }: NodeUse): number => Math.max(0, (node.capacity?.memory_bytes ?? 0) - memory);

function lacksCpu({ cpu, node }: NodeUse, { resources: { cpu_millicores: desired } }: PlacementRequest): boolean {
  const all = node.capacity?.cpu_millicores;
  return all !== undefined && desired !== undefined && cpu + desired > all;
}

function lacksMemory({ memory, node }: NodeUse, { resources: { memory_bytes: desired } }: PlacementRequest): boolean {
  const all = node.capacity?.memory_bytes;
  return all !== undefined && desired !== undefined && memory + desired > all;
}
