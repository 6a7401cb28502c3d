// Finds what the operator can change so that an instance fits on a node: tries each node without the filter that
// refuses it.
// Guarantees: the named change alone makes a node fit; if no single change does, the advice says so.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import type { NodeUse } from '#plan/placement/node-usage.ts';
import { portUser } from '#plan/placement/explain.ts';
import { isPlaceable, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import {
  exceededShareOf,
  filters,
  missingPort,
  type PlacementFilter,
  nodePolicyRefusal,
  type Search,
  unmetAffinity,
} from '#plan/placement/filters.ts';
import type { PlacementRequest } from '#plan/placement/request.ts';
import { adviceOnShare } from '#model/placement/shares.ts';
import { Placer } from '#plan/placement/placer.ts';
import { hostPortsOf } from '#model/network/ports.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { editCommand, pushCommand, uncordonCommand } from '#model/core/commands.ts';
import { type Why } from './parts.ts';

/** A search for a node. */
export interface NodeSearch extends Search {
  /** How to start the instance elsewhere, if it is bound to a node. */
  leave: string | Advice | undefined;
}

/** Returns the filter that refuses each node, by node. */
export function refusingFilters({ fleet, request }: Search): Map<string, PlacementFilter | undefined> {
  return new Placer(fleet, request).refusals(request);
}

/** Quick and cheap changes first; changes of where the service may run last. */
const order: readonly PlacementFilter[] = [
  'active',
  'image',
  'ports',
  'share',
  'resources',
  'disks',
  'marks',
  'max_per_node',
  'driver',
  'userns',
  'policy',
  'architecture',
  'affinity',
  'roles',
  'constraints',
  'bound',
];

/**
 * Returns advice on the one change that lets an instance fit on a node. It relaxes each placement filter in turn, the
 * cheapest change first, until a node that this filter refused fits. `refusals`: the filter that refuses each node, by
 * its id.
 */
export function remedyOf(
  why: Why,
  search: NodeSearch,
  refusals: ReadonlyMap<string, PlacementFilter | undefined>,
): string | Advice {
  const tooSmall: NodeUse[] = [];
  for (const filter of order) {
    const refused = new Set([...refusals].filter(([, by]) => by === filter).map(([id]) => id));
    if (refused.size === 0) continue;
    const refusalsIfRelaxed = refusingFilters(filters[filter].relax(search));
    const helped = search.fleet.uses.filter(
      ({ view }) => refused.has(view.id) && refusalsIfRelaxed.get(view.id) === undefined,
    );
    const suitable = filter === 'resources' ? helped.filter((use) => isLargeEnough(use, search.request)) : helped;
    if (suitable.length > 0) return adviceOnFilter(why, filter, suitable, search);
    tooSmall.push(...helped);
  }
  return tooSmall.length > 0
    ? 'add a larger node, or lower its limits of CPU and memory: no node is large enough'
    : 'add a node that fits, or change placement, resources or ports: every node lacks more than one thing';
}

/** Checks whether the node would fit if it were empty. */
function isLargeEnough({ node: { capacity = {} } }: NodeUse, { resources: requested }: PlacementRequest): boolean {
  return (
    (requested.cpu_millicores ?? 0) <= (capacity.cpu_millicores ?? Number.POSITIVE_INFINITY) &&
    (requested.memory_bytes ?? 0) <= (capacity.memory_bytes ?? Number.POSITIVE_INFINITY)
  );
}

/** Returns the advice for nodes that one filter of the placer has excluded. */
function adviceOnFilter(
  why: Why,
  filter: PlacementFilter,
  nodes: readonly NodeUse[],
  search: NodeSearch,
): string | Advice {
  const { leave } = search;
  const [{ id }] = nodes.map(({ view }) => view) as [NodeView];
  switch (filter) {
    case 'active':
      return advise`${adviceOnNodes(nodes.map(({ view }) => view))}; or ${leave ?? 'add a node that fits'}`;
    case 'driver':
      return adviceOn('driver_off');
    case 'userns':
      return advise`add a node without userns-remap, or remove that setting: ${editCommand('service', search.request.service)}`;
    case 'policy':
      return adviceOn('policy_refused', {}, { rule: nodePolicyRefusal(nodes[0]?.node ?? {}, search.request)?.rule });
    case 'bound':
      return leave ?? adviceOn('bound');
    case 'image':
      return advise`send the image, from a machine whose Docker has it: ${pushCommand(search.request.run.image ?? '', id)}`;
    case 'roles':
      return advise`give a node the role: ${editCommand('node', id)}; or add a node that has it, or remove it from placement.roles`;
    case 'constraints':
      return advise`correct placement.constraints, or the labels of a node: ${editCommand('node', id)}`;
    case 'architecture':
      return advise`build the image for ${nodes[0]?.node.arch} too, and run ${commandFor('restartService', { service: search.request.service })}; or add a node that can run it`;
    case 'affinity':
      return adviceOnAffinity(nodes, search);
    case 'ports':
      return adviceOnPorts(why, nodes, search);
    case 'share': {
      const share = nodes[0] && exceededShareOf(nodes[0], search.request);
      return advise`add a node, or ${adviceOnShare(share ?? { pool: '' })}`;
    }
    case 'resources':
      return `free capacity on ${id}, add a node, or lower its limits of CPU and memory`;
    case 'disks':
      return adviceOnPools(nodes, search);
    case 'marks':
      return advise`delete the outdated copy on ${id}, or add a node. To see the copy: ${commandFor('listVolumes')}`;
    case 'max_per_node':
      return 'add a node, raise placement.max_per_node, or lower replicas';
  }
}

/** Returns the advice for nodes that take no new instances: uncordon one that is otherwise fit, or else repair one. */
function adviceOnNodes(nodes: readonly NodeView[]): string | Advice {
  const candidate = nodes
    .filter((node) => isPlaceable({ ...node, intent: 'active' }))
    // A draining node is the last choice.
    .sort((a, b) => Number(a.intent === 'draining') - Number(b.intent === 'draining'))[0];
  if (candidate?.intent === 'draining')
    return advise`end the drain of ${candidate.id}: ${uncordonCommand(candidate.id)}`;
  if (candidate) return advise`let ${candidate.id} take new instances: ${uncordonCommand(candidate.id)}`;
  const [node] = nodes as [NodeView];
  return advise`repair ${node.id}, which ${whyNotPlaceable(node)}: ${commandFor('explainSubject', { subject: `node/${node.id}` })}`;
}

function adviceOnAffinity(nodes: readonly NodeUse[], { request }: NodeSearch): string | Advice {
  const [unmet] = nodes.flatMap((use) => unmetAffinity(use, request) ?? []);
  return unmet?.isNegated
    ? `add a node, or remove not beside from placement.constraints of ${request.service} or of ${unmet.service}`
    : advise`run ${unmet?.service} on a node that fits, or remove beside from placement.constraints: ${editCommand('service', request.service)}`;
}

/** Returns the advice for nodes whose pool is unmounted, full, a union or missing. */
function adviceOnPools(nodes: readonly NodeUse[], { request: { claims, disks } }: NodeSearch): string | Advice {
  const lacks = nodes.map(({ node }) => ({ id: node.node_id, ...claims.lackOn(node, disks) }));
  const {
    code,
    id = '',
    pool = '',
  } = lacks.find((lack) => lack.code === 'pool_unmounted') ??
  lacks.find((lack) => lack.code === 'pool_full') ??
  lacks.find((lack) => lack.code === 'pool_union') ??
  lacks[0] ??
  {};
  if (code === 'pool_unmounted') return `mount the disk of the pool ${pool} on ${id}`;
  if (code === 'pool_union') return `keep the database on one disk: use a volume outside of the pool ${pool}`;
  if (code === 'pool_full')
    return `free space in the pool ${pool} of ${id}, add a node, or lower size_bytes of the volume`;
  return advise`correct the pool of the volume, or add ${pool} to [pools] in node-agent.toml of ${id}. To create it from empty disks, run as root there: ${commandFor('createPool', { name: pool, disks: ['DISK'] })}`;
}

/** Returns the advice for nodes that lack a port, and names what uses it. */
function adviceOnPorts(why: Why, nodes: readonly NodeUse[], { request }: NodeSearch): string | Advice {
  const { run, service } = request;
  const missing = nodes.flatMap((use) => {
    const address = missingPort(use, request);
    return address ? [{ use, port: address.port, user: portUser(why.context, use, address) }] : [];
  });
  const [first] = missing;
  if (!first) return 'free a port on a node, add a node, or widen the port_range of a node';
  const otherField = hostPortsOf(request).includes(first.port)
    ? 'its host_port in extra_ports'
    : 'the bind of the upstream';
  const isHostNetworkPort = run.network === 'host' && hostPortsOf(request).includes(first.port);
  const field = isHostNetworkPort ? 'the port of the app' : first.port === run.host_port ? 'run.host_port' : otherField;
  const isPublished = machinePortsOf(run).some(({ port }) => port === first.port);
  const alternatives = advise`add a node, or change ${isPublished ? 'the published port' : field}: ${editCommand('service', service)}`;
  const { user: occupant, use, port } = missing.find((lack) => lack.user) ?? first;
  if (!occupant) return advise`free port ${port} on a node, ${alternatives}`;
  if (occupant.service === service)
    return `add a node, or lower replicas: ${use.view.id} already runs an instance of it`;
  return advise`move service ${occupant.service} off ${use.view.id}, where ${occupant.text} uses port ${port}; ${alternatives}`;
}
