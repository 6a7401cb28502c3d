// Checks that the cluster converged after the last fault. Each result describes a difference from the operator's
// desired state.
import type { Scene } from './operations/scene.ts';
import { targetSpecOf } from '#model/network/call-target.ts';
import { sameJson } from '#model/core/json.ts';
import { parseKey, keyOf } from '#model/core/keys.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { reservedService } from '#model/network/rules.ts';
import type { History } from '#e2e/sim/world/history.ts';
import { missingOfJobs } from './operations/jobs.ts';
import { missingOfMoves } from './operations/moves.ts';
import { missingOfRebalance } from './operations/rebalance.ts';
import { missingOfBackups } from './operations/restores.ts';
import { missingOfStack, openDeployments, stackServicesOf } from './stack-laws.ts';
import { ownUnits } from '#e2e/sim/world/machines.ts';
import { clusterId, type SimulatedNode } from '#e2e/sim/world/world.ts';
import { missingOfClocks } from './operations/clocks.ts';

const key = (...args: [Parameters<typeof keyOf>[1], ...string[]]): string => keyOf(clusterId, ...args);

/** Differences between the cluster and the desired state; empty if the cluster has converged. */
export function missing(scene: Scene): string[] {
  const { history, world } = scene;
  const found: string[] = [];
  for (const service of appsOf(scene))
    found.push(...(service.run ? ofService(history, service) : ofLegacy(history, service)));
  found.push(
    ...missingOfJobs(scene),
    ...missingOfMoves(scene),
    ...missingOfBackups(scene),
    ...missingOfClocks(scene),
    ...missingOfRebalance(scene),
    ...missingOfStack(scene),
    ...openDeployments(scene),
    ...leftovers(scene),
  );
  for (const node of world.nodes)
    found.push(...ofNode(history, node), ...ofUnits(history, node), ...ofMesh(history, node));
  found.push(...ofRoutes(scene), ...ofNames(scene));
  return found;
}

/** Returns the services of the operator and of the stack, without jobs. */
function appsOf(scene: Scene): Service[] {
  return [...scene.operator.services.values(), ...stackServicesOf(scene).filter(({ kind }) => kind !== 'job')];
}

/** Each service must have exactly one virtual address. */
function ofNames({ history, operator }: Scene): string[] {
  const inUse = [...history.records('service-address')].filter(({ record }) => record.released_at === undefined);
  return [...operator.services.keys(), ...operator.jobs.keys()].flatMap((name) => {
    const addresses = inUse.filter(({ record }) => record.service === name).map(({ record }) => record.address);
    return addresses.length === 1 ? [] : [`${name} has the addresses ${addresses.join() || 'none'}`];
  });
}

function ofService(history: History, service: Service): string[] {
  const found: string[] = [];
  const expected = service.replicas ?? 1;
  const revision = revisionOf(service);
  const instances = history.instancesOf(service.name).map(({ record }) => record);
  for (const record of instances) {
    if (record.state !== 'ready' || (record.desired ?? 'running') !== 'running')
      found.push(`${record.instance_id} on ${record.node_id} is ${record.desired} ${record.state}: ${record.reason}`);
    if (record.revision !== revision)
      found.push(`${record.instance_id} has revision ${record.revision} instead of ${revision}`);
    if (!history.assignmentOf(record)) found.push(`${record.instance_id} has no assignment`);
  }
  if (instances.length !== expected) found.push(`${service.name} has ${instances.length} of ${expected} instances`);
  if (new Set(instances.map(({ slot }) => slot)).size !== instances.length)
    found.push(`${service.name} has two instances in one slot`);
  if (!sameJson(history.record('call-target', key('call-target', service.name))?.spec, targetSpecOf(service)))
    found.push(`sidecars read another record of ${service.name}`);
  const { sites = {} } = history.record('call-target', key('call-target', service.name)) ?? {};
  if (
    !sameJson(sites, Object.fromEntries(instances.map(({ node_id: id }) => [id, history.node(id)?.labels?.['site']])))
  )
    found.push(`sidecars read other sites of ${service.name}`);
  const status = history.record('service-status', key('service-status', service.name));
  const modRevision = history.stored.get(key('service', service.name))?.modRevision;
  if (status?.observed_mod_revision !== modRevision)
    found.push(`the status of ${service.name} belongs to another revision of its record`);
  if (status?.ready !== expected || status.updated !== expected)
    found.push(`the status of ${service.name} reports ${status?.ready} ready instances`);
  if (status?.rollout?.state !== 'complete') found.push(`the rollout of ${service.name} is ${status?.rollout?.state}`);
  if (status?.blocked.length !== 0)
    found.push(`the status of ${service.name} reports blocked work: ${JSON.stringify(status?.blocked)}`);
  return found;
}

function ofLegacy(history: History, service: Service): string[] {
  const [instance, ...more] = history.instancesOf(service.name).map(({ record }) => record);
  if (!instance || more.length > 0) return [`${service.name} does not have exactly one instance`];
  const assignment = history.assignmentOf(instance);
  if (!assignment || assignment.managed) return [`${instance.instance_id} has no assignment as an unmanaged app`];
  return instance.state === 'ready' ? [] : [`${instance.instance_id} is ${instance.state}: ${instance.reason}`];
}

/** Records of deleted services, and assignments without an instance. */
function leftovers(scene: Scene): string[] {
  const { history, operator } = scene;
  const ofStack = stackServicesOf(scene).map(({ name }) => name);
  const found: string[] = [];
  for (const [name, { parsed }] of history.stored) {
    if (parsed && !parsed.ok) found.push(`${name} is invalid`);
    const parsedKey = parseKey(clusterId, name);
    if (!parsedKey) continue;
    const { kind, ids } = parsedKey;
    const service = kind === 'service' ? ids['name'] : ids['service'];
    const isDeleted =
      service !== undefined &&
      service !== reservedService &&
      !operator.services.has(service) &&
      !operator.jobs.has(service) &&
      !ofStack.includes(service);
    // Volumes, their moves and their backups stay after their service is deleted.
    if (isDeleted && !['volume', 'move', 'backup', 'backup-request'].includes(kind)) found.push(`${name} is left over`);
    if (kind !== 'assignment' || service === reservedService) continue;
    const instance = history.record('instance', key('instance', service ?? '', ids['instance_id'] ?? ''));
    if (instance?.node_id !== ids['node_id']) found.push(`${name} has no instance`);
  }
  return found;
}

function ofNode(history: History, { id, run }: SimulatedNode): string[] {
  const record = history.node(id);
  const found: string[] = [];
  if (record?.state !== 'active') found.push(`${id} is ${record?.state}`);
  if (history.isAbsent(id)) found.push(`${id} has no session`);
  for (const { type, message } of record?.conditions ?? []) found.push(`${id} has the condition ${type}: ${message}`);
  const unready = run ? run.agent.unready() : 'its agent is not running';
  if (unready !== undefined) found.push(`${id}: ${unready}`);
  return found;
}

function assignmentsOn(history: History, nodeId: string): Assignment[] {
  return [...history.records('assignment')].map(({ record }) => record).filter((record) => record.node_id === nodeId);
}

/** The units on the node must match its assignments exactly. */
function ofUnits(history: History, node: SimulatedNode): string[] {
  const found: string[] = [];
  const managed = assignmentsOn(history, node.id).filter(({ managed, run }) => managed && run);
  const isProcess = ({ run = {} }: Assignment): boolean => !abilitiesOf(run).isContainer;
  const units = ownUnits(node);
  const running = new Map(units.map((unit) => [unit.labels.instance, unit]));
  for (const assignment of managed.filter((assignment) => !isProcess(assignment))) {
    const unit = running.get(assignment.instance_id);
    running.delete(assignment.instance_id);
    if (unit?.state !== 'running')
      found.push(`${node.id}: ${assignment.instance_id} is assigned but ${unit?.state ?? 'missing'}`);
    else if (unit.labels.revision !== assignment.revision)
      found.push(`${node.id}: ${assignment.instance_id} runs another revision`);
  }
  for (const id of running.keys()) found.push(`${node.id}: the container of ${id} has no assignment`);
  const expected = managed.filter(isProcess).map((assignment) => assignment.instance_id);
  const processes = node.host.processes.all().flatMap(({ name }) => (name.startsWith('app-') ? [name.slice(4)] : []));
  const stored = node.host.files.list(`/data/${node.id}/units`).map((name) => name.replace(/\.json$/, ''));
  for (const [what, list] of [
    ['processes', processes],
    ['stored units', stored],
  ] as const) {
    if ([...list].sort().join() !== [...expected].sort().join())
      found.push(`${node.id}: ${what} are ${list.join()}; expected ${expected.join()}`);
  }
  return found;
}

/** The sidecar must have exactly the services on this node. */
function ofMesh(history: History, node: SimulatedNode): string[] {
  const services = new Set(
    assignmentsOn(history, node.id)
      .filter(({ mesh }) => mesh.mode === 'agent')
      .map(({ service }) => service),
  );
  const expected = [...services].sort().join();
  const files = node.host.files.list(`/data/${node.id}/mtls-agent.d`).filter((name) => name.endsWith('.toml'));
  const configured = files.map((name) => name.replace(/\.toml$/, '')).join();
  // The certificate of a job is kept for its next run.
  const isKept = (service: string): boolean =>
    node.host.files.read(`/data/${node.id}/mesh/certs/${service}/kept`) !== undefined;
  const present = node.host.files.list(`/data/${node.id}/mesh/certs`);
  const certified = present.filter((service) => services.has(service) || !isKept(service)).join();
  const found: string[] = [];
  if (configured !== expected)
    found.push(`${node.id}: the sidecar has the services ${configured}; expected ${expected}`);
  if (certified !== expected) found.push(`${node.id}: certificates exist for ${certified}; expected ${expected}`);
  if (expected !== '' && !node.host.processes.running('mesh-agent'))
    found.push(`${node.id}: the sidecar is not running`);
  return found;
}

interface CaddyRoute {
  match?: { host: string[]; path?: string[] }[];
  handle: { upstreams?: { dial: string }[] }[];
}

/** The routing table and Caddy must have exactly the routes of the services. */
function ofRoutes(scene: Scene): string[] {
  const { history, world } = scene;
  const found: string[] = [];
  const claimed = appsOf(scene).flatMap(({ name, routes }) =>
    (routes ?? []).map(({ host, path }) => ({ name, place: `${host} ${path ?? '/'}` })),
  );
  const expected = claimed.map(({ name, place }) => `${place} ${name}`).sort();
  for (const node of world.nodes.filter(({ roles }) => roles.includes('ingress'))) {
    const table = history.record('ingress', key('ingress', node.id));
    const routes = table?.routes ?? [];
    const published = routes.map(({ host, path, service }) => `${host} ${path} ${service}`).sort();
    if (published.join('; ') !== expected.join('; '))
      found.push(`${node.id} routes ${published.join('; ')}; expected ${expected.join('; ')}`);
    if (!table) continue;
    if (history.node(node.id)?.ingress_revision !== table.revision)
      found.push(`${node.id} has not reported that it applied its routes`);
    const config = node.host.caddy.config() as
      | { apps?: { http?: { servers?: { photoncloud?: { routes: CaddyRoute[] } } } } }
      | undefined;
    const served = config?.apps?.http?.servers?.photoncloud?.routes ?? [];
    const dialled = served.flatMap(({ match, handle }) =>
      match ? [`${match[0]?.host[0]} ${handle.at(-1)?.upstreams?.[0]?.dial}`] : [],
    );
    const configured = routes.map(({ host, upstream_addr }) => `${host} ${upstream_addr}`);
    if (dialled.join('; ') !== configured.join('; '))
      found.push(`Caddy of ${node.id} serves ${dialled.join('; ')}; expected from its table: ${configured.join('; ')}`);
  }
  return found;
}
