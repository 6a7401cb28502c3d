// Lists what would not survive the loss of one machine. Pure.
// Guarantees: counts only what works now. What could not be read is listed too, so an empty list is a promise.
import { type Advice, adviceFields, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { isLoopback } from '#model/core/address.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { sentenceOf } from '#model/explain/reasons.ts';
import { ingressRole, routeProblems } from '#model/ingress/routes.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { isMachineFile, replicatedVolumeOf, shareableVolumes } from '#model/volumes/mounts.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isKnown, type Known, type Unknown } from '#plan/core/finding.ts';
import type { HostCertificate } from '#plan/explain/findings/https.ts';
import { floatingProblemOf, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { readyInstancesOf, type Voter } from '#plan/reboots/impact.ts';
import { mayWrite } from '#plan/volumes/placement.ts';
import { dataLossesOf } from './data-loss.ts';

/** A single point of failure, or a part that could not be checked. */
export interface SinglePoint extends WithActions {
  part: 'store' | 'controllers' | 'ingress' | 'address' | 'replicas' | 'data' | 'records';
  message: string;
  advice: string;
}

export const noSinglePoint =
  'the store, controllers, routes, services and data survive the loss of any one machine. Not checked: room for the lost instances, and any load balancer';

const addMembers = commandFor('addControlPlane', { machines: ['MACHINE', 'MACHINE'] });
const beyondStacks = {
  unknown: 'your roles hide the machines and other stacks',
  next: advise`ask an operator to check it: ${commandFor('diagnoseCluster', { topics: ['availability'] })}`,
};
const outdated = {
  unknown: 'the store is full, so no node can report its state',
  next: commandFor('diagnoseCluster', { topics: ['store'] }),
};

/**
 * Returns the single points of failure, from the control plane to the data. `voters`: the members of the store.
 * `isPartial`: the reader sees only some stacks, so the machines are not checked.
 */
export function singlePointsOf(
  {
    isPartial,
    nowMs,
    schedules,
    storeFull,
    tables,
  }: Pick<ClusterSnapshot, 'isPartial' | 'nowMs' | 'schedules' | 'tables'> & { storeFull?: boolean },
  voters: Known<readonly Voter[]>,
  certificates: readonly HostCertificate[],
): SinglePoint[] {
  // A clone need not survive its machine.
  const isOfClone = ({ stack = '' }: Service): boolean => tables.stacks.get(stack)?.record.clone !== undefined;
  const services = [...tables.services.values()].flatMap(({ record }) => (isOfClone(record) ? [] : record));
  // A service replicates its data itself, is bound to the nodes that have its data, or is free to run anywhere.
  const groupOf = (service: Service) =>
    replicatedVolumeOf(service.run) ? 'replicated' : nodesWithData(tables, service).length > 0 ? 'bound' : 'free';
  const { bound = [], free = [], replicated = [] } = Object.groupBy(services, groupOf);
  const recovering = dataLossesOf({ ...(isPartial && { isPartial }), nowMs, schedules, tables }).flatMap((loss) =>
    loss.finding.result === 'pass' ? loss.services : [],
  );
  const waiting = bound.filter(({ name, recover }) => !recover || !recovering.includes(name));
  const machinePoints = isPartial
    ? [unchecked('records', beyondStacks)]
    : [
        ...storePoints(voters),
        ...controllerPoints(tables),
        ...ingressPoints(tables, services, certificates),
        ...addressPoints(tables, nowMs),
      ];
  return [
    ...(storeFull ? [unchecked('records', outdated)] : []),
    ...machinePoints,
    ...portPoints(services),
    ...replicaPoints(tables, free),
    ...dataPoints(tables, waiting),
    ...memberPoints(tables, replicated),
    ...recordPoints(tables),
  ];
}

function unchecked(part: SinglePoint['part'], { next, unknown }: Unknown): SinglePoint {
  return { part, message: `not checked: ${unknown}`, ...adviceFields(next) };
}

/** Returns a single point of failure if the store would lose its quorum with one machine, or has no quorum. */
function storePoints(voters: Known<readonly Voter[]>): SinglePoint[] {
  if (!isKnown(voters)) return [unchecked('store', voters)];
  const members = voters.value;
  if (members.length <= 1) return [{ part: 'store', message: 'the store has one member', ...adviceFields(addMembers) }];
  const healthy = members.filter(({ isHealthy }) => isHealthy);
  // The machines without which the healthy members are no majority.
  const criticalHosts = [...new Set(healthy.flatMap(({ hosts }) => hosts))].filter(
    (host) => healthy.filter(({ hosts }) => !hosts.includes(host)).length <= members.length / 2,
  );
  if (healthy.length > 0 && criticalHosts.length === 0) return [];
  const message = `the store has no quorum without ${criticalHosts.join(' or ') || 'its members'}; healthy members: ${healthy.length} of ${members.length}`;
  const down = members.flatMap(({ hosts, isHealthy }) => (isHealthy ? [] : hosts.slice(0, 1)));
  const advice =
    members.length >= 3 && down.length > 0
      ? advise`bring back ${down.join(' and ')}; if a machine is lost permanently, replace it: ${commandFor('replaceNode', { node: down[0] ?? 'NODE', host: 'HOST' })}`
      : 'repair or add members, until three machines have a healthy one: docs/guides/control-plane.md';
  return [{ part: 'store', message, ...adviceFields(advice) }];
}

/** Returns a single point of failure unless at least two machines have a working controller. */
function controllerPoints({ controllers, masterKeys }: ClusterTables): SinglePoint[] {
  const currentKeyId = masterKeys?.record.current;
  const all = [...controllers.values()].map(({ record }) => record);
  // A controller works if it trusts the store, and has the current master key.
  const working = all.filter(
    ({ distrust, master_key_ids: keys }) => !distrust && (currentKeyId === undefined || keys.includes(currentKeyId)),
  );
  // A controller without an API replaces no other.
  const counted = working.some(({ api }) => api.length > 0) ? working.filter(({ api }) => api.length > 0) : working;
  // Machines may have the same host name, so the addresses of the API are part of a machine's identity.
  const machines = new Set(
    counted.map(({ api, name = '' }) => [name.split(':')[0], ...api.map((url) => URL.parse(url)?.hostname)].join()),
  );
  if (machines.size > 1) return [];
  const message = machines.size === 0 ? 'no controller works' : 'only one machine has a working controller';
  const advice =
    working.length < all.length
      ? commandFor('diagnoseCluster', { topics: ['store'] })
      : advise`start those of the other members, or run ${addMembers}`;
  return [{ part: 'controllers', message, ...adviceFields(advice) }];
}

/** Checks whether the Caddy of a node runs with the cluster's routes. */
export function servesRoutes({ liveness }: Pick<ClusterTables, 'liveness'>, node: Node): boolean {
  const isFaulty = node.conditions?.some(({ reason, type }) => routeProblems.has(reason) || type === 'sidecar_down');
  return isIngress(node) && liveness.has(node.node_id) && node.ingress_revision !== undefined && !isFaulty;
}

const isIngress = ({ roles = [] }: Node): boolean => roles.includes(ingressRole);
const ingressNodesOf = ({ nodes }: ClusterTables): Node[] =>
  [...nodes.values()].map(({ record }) => record).filter(isIngress);
const spansMachines = (tables: ClusterTables, nodes: readonly string[]): boolean =>
  new Set(nodes.map((id) => machineOf(tables, id))).size > 1;

/** Returns the single points of failure among the ingress nodes: for routes, the dashboard, and certificates. */
function ingressPoints(
  tables: ClusterTables,
  services: readonly Service[],
  certificates: readonly HostCertificate[],
): SinglePoint[] {
  const nodes = ingressNodesOf(tables);
  const serving = nodes.filter((node) => servesRoutes(tables, node)).map(({ node_id: id }) => id);
  const broken = nodes.find(({ node_id: id }) => !serving.includes(id));
  const advice = broken
    ? commandFor('explainSubject', { subject: `node/${broken.node_id}` })
    : 'give more nodes the role ingress: docs/guides/add-machines.md#make-a-node-an-ingress-node';
  const pointUnlessSpread = (ids: readonly string[], what: string): SinglePoint[] =>
    spansMachines(tables, ids)
      ? []
      : [
          {
            part: 'ingress',
            message: `${ids[0] ? `only ${ids[0]}` : 'no node'} serves ${what}`,
            ...adviceFields(advice),
          },
        ];
  const dashboardHost = tables.meta?.record.dashboard_host;
  const withDashboard = serving.filter((id) => tables.ingress.get(id)?.record.dashboard);
  return [
    ...(nodes.length > 0 || services.some(({ routes = [] }) => routes.length > 0)
      ? pointUnlessSpread(serving, 'routes')
      : []),
    ...(dashboardHost === undefined ? [] : pointUnlessSpread(withDashboard, dashboardHost)),
    ...(spansMachines(tables, serving) ? certificatePoints(tables, certificates, serving) : []),
  ];
}

/** Lists the host names whose certificate is on one machine only. Each ingress node orders its own certificates. */
function certificatePoints(
  tables: ClusterTables,
  certificates: readonly HostCertificate[],
  serving: readonly string[],
): SinglePoint[] {
  const valid = certificates.filter(({ node_id: id, state }) => state === 'valid' && serving.includes(id));
  const alone = [...Map.groupBy(valid, ({ host }) => host)].flatMap(([host, own]) => {
    const nodes = own.map(({ node_id: id }) => id);
    return spansMachines(tables, nodes) ? [] : labelWithNodes(host, nodes);
  });
  return listing(
    'ingress',
    'these host names have a certificate on one machine only',
    alone,
    commandFor('listHostCertificates'),
  );
}

/** Returns a single point of failure if clients have no address that moves between ingress nodes. */
function addressPoints(tables: ClusterTables, nowMs: number): SinglePoint[] {
  const meta = tables.meta?.record;
  const nodes = [...tables.nodes.values()].map(({ record }) => record);
  const state = floatingStateOf(meta, nodes, tables.liveness, nowMs);
  if (!state) {
    if (!nodes.some(isIngress) || meta?.ingress?.trusted_proxies.length) return [];
    const message = 'no address moves between the ingress nodes: the clients of a lost one fail';
    const advice =
      'set floating_address (docs/guides/floating-address.md), or name a load balancer in ingress.trusted_proxies';
    return [{ part: 'address', message, ...adviceFields(advice) }];
  }
  const problem = floatingProblemOf(state, nodes, tables.liveness);
  if (problem) return [{ part: 'address', message: sentenceOf(problem), ...adviceFields(adviceOn(problem.code)) }];
  const ids = [...state.holders, ...state.standbys];
  const message = `${ids[0] ? `only ${ids[0]}` : 'no node'} can hold the floating address ${state.address}`;
  return spansMachines(tables, ids)
    ? []
    : [{ part: 'address', message, ...adviceFields(commandFor('diagnoseCluster', { topics: ['ingress'] })) }];
}

const labelWithNodes = (service: string, nodes: readonly string[]): string =>
  `${service} (${[...new Set(nodes)].sort().join(', ') || 'not ready'})`;

/** Returns one point that lists all `names` after the text `what`; none if there are no names. */
function listing(
  part: SinglePoint['part'],
  what: string,
  names: readonly string[],
  advice: string | Advice,
): SinglePoint[] {
  return names.length === 0
    ? []
    : [{ part, message: `${what}: ${names.toSorted().join(', ')}`, ...adviceFields(advice) }];
}

/** Lists the services that publish a port beyond loopback: its clients depend on the address of one machine. */
function portPoints(services: readonly Service[]): SinglePoint[] {
  const names = services.flatMap(({ name, run, stopped }) =>
    stopped || machinePortsOf(run).every(({ addr }) => isLoopback(addr)) ? [] : name,
  );
  const what = 'these services publish ports at the address of their machine';
  return listing('address', what, names, 'give them routes instead: docs/guides/routes.md');
}

/**
 * Returns the advice to bring back the nodes without a live agent that have instances or volumes of a service.
 * Undefined if there are none, or if the service has at most one replica, so that their return would not help.
 */
function adviceOnAbsent({ instances, liveness, volumes }: ClusterTables, service: Service): string | undefined {
  const records = [...(instances.get(service.name)?.values() ?? []), ...(volumes.get(service.name)?.values() ?? [])];
  const absent = new Set(records.flatMap(({ record: { node_id: id } }) => (liveness.has(id) ? [] : id)));
  return absent.size > 0 && (isGlobal(service) || replicasOf(service) > 1)
    ? `bring back ${[...absent].sort().join(' and ')}`
    : undefined;
}

/** Lists the services that have no ready instance on a second machine, grouped by their advice. */
function replicaPoints(tables: ClusterTables, services: readonly Service[]): SinglePoint[] {
  const usual = 'run them on two machines, such as with replicas: 2 and placement.max_per_node: 1';
  const alone = services.flatMap((service) => {
    if (service.kind === 'job' || (!isGlobal(service) && replicasOf(service) === 0)) return [];
    const instances = [...(tables.instances.get(service.name)?.values() ?? [])];
    const hasEnded =
      instances.every(({ record }) => record.state === 'completed') && (instances.length > 0 || !service.run);
    const nodes = readyInstancesOf(tables, service.name).map(({ node_id: id }) => id);
    return hasEnded || spansMachines(tables, nodes)
      ? []
      : { name: labelWithNodes(service.name, nodes), advice: adviceOnAbsent(tables, service) ?? usual };
  });
  return [...Map.groupBy(alone, ({ advice }) => advice)].flatMap(([advice, own]) =>
    listing(
      'replicas',
      'these services have no ready instance on a second machine',
      own.map(({ name }) => name),
      advice,
    ),
  );
}

/**
 * Returns the nodes that have data which a service uses. A record of a volume alone does not show that: it stays after
 * its use.
 */
function nodesWithData({ volumes }: ClusterTables, service: Service): string[] {
  const { mode, name, replicas = 1, run } = service;
  if (!mayWrite(run) && shareableVolumes(run).length === 0) return [];
  const inUse = [...(volumes.get(name)?.values() ?? [])].filter(
    ({ record }) => mode === 'global' || Number(record.slot) < replicas,
  );
  return inUse.flatMap(({ record }) => (record.sources.every(isMachineFile) ? [] : record.node_id));
}

function dataPoints(tables: ClusterTables, services: readonly Service[]): SinglePoint[] {
  const names = services.map((service) => labelWithNodes(service.name, nodesWithData(tables, service)));
  const advice = advise`give PostgreSQL replicas: ${commandFor('createDatabaseServer', { image: 'IMAGE', name: 'NAME', replicas: 3 })}. Others wait for that machine, unless recover restores their last backup: docs/guides/node-failure.md`;
  return listing('data', 'these services have volumes that exist on one machine only', names, advice);
}

/**
 * Returns the risks of services that replicate their data: the loss of one machine would leave no majority of ready
 * members, there are two primaries, or their health check warns.
 */
function memberPoints(tables: ClusterTables, services: readonly Service[]): SinglePoint[] {
  return services.flatMap((service): SinglePoint[] => {
    const { kind, name } = service;
    const replicas = replicasOf(service);
    const machines = readyInstancesOf(tables, name).map(({ node_id: id }) => machineOf(tables, id));
    const readyAfterWorstLoss = Math.min(
      machines.length,
      ...machines.map((lost) => machines.filter((machine) => machine !== lost).length),
    );
    if (kind === 'job' || replicas === 0) return [];
    const { conditions = [] } = tables.statuses.get(name)?.record ?? {};
    const risks = conditions
      .filter(({ type }) => type === 'two_primaries' || type === 'health_warning')
      .map(
        ({ message }): SinglePoint => ({
          part: 'data',
          message: `${name}: ${message}`,
          ...adviceFields(commandFor('explainSubject', { subject: name })),
        }),
      );
    if (readyAfterWorstLoss > replicas / 2) return risks;
    const message = `${name} would have no majority of its members; ready: ${machines.length} of ${replicas}`;
    const remedy = adviceOnAbsent(tables, service) ?? 'each member must be ready, on a machine of its own';
    return [
      {
        part: 'data',
        message,
        ...adviceFields(
          advise`${remedy}. For the state of the members: ${commandFor('explainSubject', { subject: name })}`,
        ),
      },
      ...risks,
    ];
  });
}

/**
 * Says that the result is incomplete if a service, a volume or the cluster has an invalid record. Other invalid records
 * only add points, as they count as not working.
 */
function recordPoints({ invalid }: ClusterTables): SinglePoint[] {
  const broken = [...invalid.values()].find(
    ({ kind }) => kind === 'service' || kind === 'volume' || kind === 'cluster',
  );
  return broken
    ? [unchecked('records', { unknown: `${broken.key} is invalid`, next: commandFor('listProblems') })]
    : [];
}
