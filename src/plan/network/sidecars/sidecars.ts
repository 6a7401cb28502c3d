// Plans the sidecars' configuration files, certificates and processes. Pure.
// Guarantees: a configuration is written only with a valid certificate, and removed only if the store is trusted and
// nothing of the service is left here. A failed renewal keeps the current certificate. A service with an unreadable
// record keeps its file. Certificates are requested only for services with an assignment. A job keeps a valid
// certificate for its next run, so that its runs do not add up to many valid certificates.
import { appEndpoint, extraEndpoint } from '#plan/network/addresses/container-addresses.ts';
import {
  isEnding,
  isLeaving,
  type LocalInstance,
  type Steps,
  drainEndsAt,
  phaseOf,
  listens,
} from '#plan/core/node/local-instance.ts';
import { calledName, parseCalledName } from '#model/core/address.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import { networkDriverOf } from '#plan/core/node/engines.ts';
import { explain, type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Assignment } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { isOnTrial } from '#model/network/trial.ts';
import type { Blocked } from '#plan/core/plan.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { arePortsPending, isTablePending } from '#plan/network/firewall/updates.ts';
import { addressesInUse, takenAddresses } from '#plan/network/ports/port-table.ts';
import {
  controlAddress,
  hostPort,
  ipv6NetworkOf,
  localAddress,
  needsMesh,
  networkOf,
  portOf,
} from '#plan/network/addresses/service-addresses.ts';
import { streamTables } from './streams.ts';
import { isReplaceDue, whyRenewed, whyReplaced } from '#plan/certificates/replace-revoked.ts';
import { hasBundle } from '#plan/certificates/trust-bundle.ts';
import {
  type CertificateView,
  instanceKey,
  meshKey,
  meshProcessOf,
  type NodeAction,
  type NodeSnapshot,
  type ProcessView,
} from '#plan/core/node/snapshot.ts';
import { sameJson } from '#model/core/json.ts';
import {
  instanceIn,
  localAddressesIn,
  type SidecarConfig,
  type SidecarInstance,
} from '#plan/core/node/sidecar-config.ts';

/** Time that a sidecar gets to load new files by itself before the agent asks for a reload. */
const reloadAfterMs = 3000;

/** Returns the instances that the sidecar must know, by service: running ones, and those that still drain or stop. */
function meshInstancesByService(
  snapshot: NodeSnapshot,
  instances: readonly LocalInstance[],
): Map<string, LocalInstance[]> {
  const known = instances.filter(
    (instance) => needsMesh(snapshot, instance.assignment) && phaseOf(instance, snapshot.monotonicMs) !== 'gone',
  );
  return Map.groupBy(known, ({ assignment }) => assignment.service);
}

/**
 * Checks whether another process may have the app's port on the machine, so that the sidecar must not send calls there:
 * the app has never started, or has exited and will not or can't start again. While its engine does not respond, the
 * sidecar's file decides. False for an app that the agent does not run.
 */
function mayHaveLostPorts({ mesh, waits }: NodeSnapshot, instance: LocalInstance): boolean {
  const { assignment, name, refusal, unit } = instance;
  if (!assignment.managed) return false;
  if (!unit.known) return !instanceIn(mesh.files.get(assignment.service), assignment.instance_id);
  // After a crash it stays listed: it may start again while the store is unreachable, when the file does not change.
  if (unit.value?.state === 'exited')
    return isLeaving(instance) || refusal !== undefined || waits.get(instanceKey(name))?.code === 'port_taken';
  return unit.value?.state !== 'running';
}

function acceptsCalls(assignment: Assignment): boolean {
  return listens(assignment) || assignment.mesh.every_port === true;
}

/**
 * Returns the `[[instance]]` table for the sidecar's TOML configuration: where the app listens, where the sidecar
 * accepts calls for it, and whether it drains. The list has that one table, or is empty if no calls may reach the app.
 */
function instanceTable(
  snapshot: NodeSnapshot,
  instance: LocalInstance,
  network: UnitNetwork | undefined,
): SidecarInstance[] {
  const { extra_ports: extra = [], mesh, instance_id, protocol = 'tcp', subsets } = instance.assignment;
  const app = appEndpoint(instance, network);
  // At the address of any other app, further ports are those of the machine.
  const hasEveryPort = mesh.every_port === true && app?.container === 'own';
  if (!app || !mesh.bind || !(listens(instance.assignment) || hasEveryPort)) return [];
  if (app.container !== 'own' && mayHaveLostPorts(snapshot, instance)) return [];
  // Callers close idle HTTP and gRPC connections themselves.
  const protocols = [protocol, ...extra.map((port) => port.protocol)];
  // With subsets, the ports stay open until the app has exited: it may be the only primary, and its peers take over
  // from it.
  const draining = isEnding(instance) && !subsets;
  const drainUntilMs = protocols.includes('tcp') && !subsets ? drainEndsAt(instance) : undefined;
  const { addr: meshAddr } = mesh.bind;
  const extraPortTables = extra.flatMap((extraPort) => {
    const { addr: appAddr, port: appPort } = extraEndpoint(app, extraPort);
    const meshPort = extraPort.mesh_port;
    if (meshPort === undefined) return [];
    return [
      {
        port: extraPort.port,
        protocol: extraPort.protocol,
        app_addr: hostPort(appAddr, appPort),
        mesh_bind_addr: hostPort(meshAddr, meshPort),
      },
    ];
  });
  return [
    {
      id: instance_id,
      app_addr: hostPort(app.addr, app.port),
      mesh_bind_addr: hostPort(mesh.bind.addr, mesh.bind.port),
      ...(hasEveryPort && { every_port: true }),
      // A deployer could turn off `traffic.peer_id`, and then forge the header for the operator's app.
      ...(!instance.assignment.managed && protocols.includes('grpc') && { peer_id: true }),
      draining,
      ...(drainUntilMs !== undefined && { drain_until: timestamp(drainUntilMs) }),
      ...(subsets && { subset: subsets }),
      ...(extraPortTables.length > 0 && { extra_port: extraPortTables }),
    },
  ];
}

/** Returns the ports at which an instance's sidecar accepts calls from other sidecars, for main and extra ports. */
function meshPortsOf({ extra_ports: extra = [], mesh }: Assignment): number[] {
  return [mesh.bind?.port, ...extra.map((port) => port.mesh_port)].filter((port) => port !== undefined);
}

/**
 * Returns the `[[upstream]]` tables for the sidecar's configuration: the local ports at `address` through which the
 * instances call other services. Leaves out ports that the sidecar needs otherwise, or that are `inUse` by another
 * program. If two upstreams have one port, as during a change, the first by name wins: the sidecar would refuse the
 * whole file.
 */
function upstreamTables(
  instances: readonly LocalInstance[],
  address: string,
  inUse: readonly string[],
): NonNullable<SidecarConfig['upstream']> {
  const portByUpstream = new Map<string, number>();
  for (const instance of instances)
    for (const { bind, ...called } of instance.assignment.mesh.upstreams ?? [])
      portByUpstream.set(calledName(called), bind);
  const reservedPorts = instances.flatMap(({ assignment }) => [
    assignment.mesh.control,
    ...(assignment.mesh.bind?.addr === address ? meshPortsOf(assignment) : []),
  ]);
  const isFree = (port: number): boolean => !reservedPorts.includes(port) && !inUse.includes(hostPort(address, port));
  return [...portByUpstream]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .filter(([, port], at, all) => isFree(port) && all.findIndex(([, other]) => other === port) === at)
    .map(([called, port]) => ({ ...parseCalledName(called), bind: hostPort(address, port) }));
}

/**
 * Returns the desired sidecar configuration of a service on this node. Returns undefined, so that the file stays as it
 * is, without a valid certificate, or while the address of the sidecar or of a possibly running app is unknown.
 */
function desiredConfigOf(
  snapshot: NodeSnapshot,
  service: string,
  instances: readonly LocalInstance[],
): SidecarConfig | undefined {
  const address = localAddress(snapshot, service);
  const certificate = snapshot.mesh.certificates.get(service);
  if (address === undefined || !certificate || certificate.state === 'expired') return undefined;
  const control = controlAddress(snapshot, service);
  const network = instances.some((instance) => appAbilitiesOf(instance.assignment)?.hasOwnNetwork)
    ? networkOf(snapshot, service)
    : undefined;
  const networks = [network, network && ipv6NetworkOf(snapshot, service)].filter((bridge) => bridge !== undefined);
  const inUse = addressesInUse(snapshot, meshKey(service));
  const upstream = upstreamTables(instances, address, inUse);
  const stream = streamTables(snapshot, service);
  // While the engine does not respond, the container may run: it must not lose its entry.
  const hasUnknownEndpoint = (instance: LocalInstance) =>
    !instance.unit.known && instance.assignment.app && acceptsCalls(instance.assignment) && !appEndpoint(instance);
  if (instances.some(hasUnknownEndpoint)) return undefined;

  const instanceTables = instances.flatMap((instance) => instanceTable(snapshot, instance, network));
  const listening = instances.map((instance) => instance.assignment).filter(listens);
  // An instance that an operator has registered wins: its port is granted for one protocol, and a deployer can start
  // an instance with another one.
  const protocol = (listening.find(({ managed }) => !managed) ?? listening[0])?.protocol;
  // During an update, instances without DNS servers of their own still need the machine's. A query of an internal one
  // could carry data out.
  const runs = instances.map((instance) => instance.assignment.run);
  const forwardsDns = !runs.every((run) => run?.dns?.length) && !runs.some((run) => run?.internal);
  const isolated = instances.find(({ assignment }) => assignment.run?.isolated)?.assignment;
  return {
    service: {
      name: service,
      ...(protocol !== undefined && { protocol }),
      ...(control !== undefined && !inUse.includes(control) && { control_addr: control }),
      ...(!forwardsDns && { forward_dns: false }),
      ...(isolated && { only_stack: isolated.stack ?? '' }),
      ...(networks.length > 0 && { control_allow: networks.map(({ subnet }) => subnet) }),
    },
    ...(instanceTables.length > 0 && { instance: instanceTables }),
    ...(upstream.length > 0 && { upstream }),
    ...(stream.length > 0 && { stream }),
    cluster: {
      cluster_id: snapshot.clusterId,
      environment: snapshot.environment,
      node_id: snapshot.nodeId,
      ...snapshot.mesh.store,
    },
    mtls: {
      mode: 'auto',
      ca_cert_path: snapshot.mesh.bundleFile,
      cert_path: certificate.certFile,
      key_path: certificate.keyFile,
    },
  };
}

/**
 * Checks whether the sidecar serves this instance: it has loaded the service and, if the app listens, this instance
 * too. It may serve other instances of the service, but not this one yet.
 */
export function isServed({ mesh }: { mesh: Pick<NodeSnapshot['mesh'], 'served'> }, assignment: Assignment): boolean {
  const served = mesh.served.get(assignment.service);
  return served !== undefined && (!listens(assignment) || served.instances.includes(assignment.instance_id));
}

/** Checks whether the sidecar listens at the mesh ports of this instance. Until then, another program may. */
export function hasMeshPorts(
  served: NodeSnapshot['mesh']['served'],
  { instance_id: id, service }: Assignment,
): boolean {
  return served.get(service)?.instances.includes(id) === true;
}

/**
 * Returns the subset (such as the primary) that an instance is in, as its sidecar reports it. The result is `{}` if it
 * is in none that its assignment defines, and undefined if the sidecar has not reported on the service.
 */
export function servedSubset(
  served: NodeSnapshot['mesh']['served'],
  assignment: Assignment,
): { subset?: string } | undefined {
  const view = served.get(assignment.service);
  if (!view) return undefined;

  const [, subset] = view.subsets?.find(([id]) => id === assignment.instance_id) ?? [];
  return subset !== undefined && assignment.subsets?.some(({ name }) => name === subset) ? { subset } : {};
}

/**
 * Checks whether a running sidecar is not up to date: it has an old configuration or old roots, lacks an instance, or
 * can't listen on a port. The agent must ask, as a sidecar opens its ports only after it has read the policies, and
 * does not report when it is done.
 */
export function isMeshPending(
  { files, served }: Pick<NodeSnapshot['mesh'], 'files' | 'served'>,
  assignments: NodeSnapshot['assignments'],
  bundle: readonly string[],
): boolean {
  const isOutdated = (service: string): boolean => {
    const view = served.get(service);
    return !view || view.configDigest !== files.get(service)?.digest || !hasBundle(view, bundle);
  };
  const lacksControl = ({ mesh, service }: Assignment): boolean =>
    mesh.control !== undefined && files.get(service)?.config?.service.control_addr === undefined;
  const isUnserved = (assignment: Assignment): boolean =>
    !isServed({ mesh: { served } }, assignment) ||
    (instanceIn(files.get(assignment.service), assignment.instance_id) !== undefined &&
      !hasMeshPorts(served, assignment));
  const waitsForSidecar = (assignment: Assignment): boolean =>
    assignment.desired === 'running' &&
    files.has(assignment.service) &&
    (lacksControl(assignment) || isUnserved(assignment));
  const lacksPort = [...served.values()].some(
    ({ closedStreams, taken }) => taken.length > 0 || closedStreams !== undefined,
  );
  return [...files.keys()].some(isOutdated) || assignments.some(waitsForSidecar) || lacksPort;
}

/**
 * Returns why an instance can't serve although its sidecar runs: another process listens on one of the sidecar's ports,
 * and would receive the calls of its callers or of the app itself.
 */
export function takenPort(snapshot: Parameters<typeof takenAddresses>[0], assignment: Assignment): Reason | undefined {
  const taken = takenAddresses(snapshot, assignment.service);
  const { bind, control, upstreams = [] } = assignment.mesh;
  const meshPort = meshPortsOf(assignment).find((port) => taken.includes(hostPort(bind?.addr ?? '', port)));
  if (meshPort !== undefined)
    return reasonOf('port_taken', { address: hostPort(bind?.addr ?? '', meshPort), port: meshPort });

  const outboundPorts = new Set([control, ...upstreams.map((upstream) => upstream.bind)]);
  const outboundAddress = taken.find((address) => outboundPorts.has(portOf(address)));
  return outboundAddress === undefined ? undefined : reasonOf('sidecar_pending', { address: outboundAddress });
}

/**
 * Plans one bridge network for each service with a container here, a second one if its containers need IPv6, and one
 * for builds. Removes a network once nothing of its service is left, and its sidecar no longer listens on the gateway.
 * Plans nothing without a trusted store.
 */
export function planNetworks(snapshot: NodeSnapshot, instances: readonly LocalInstance[]): Steps {
  const steps: Steps = { actions: [], blocked: [] };
  const driver = networkDriverOf(snapshot);
  // If the engine is unreachable, unknown units may still use a bridge: keep all.
  if (snapshot.trustLevel !== 'trusted' || !snapshot.networks.known || !driver || !snapshot.engines[driver]?.known)
    return steps;

  const onBridges = instances.filter((instance) => appAbilitiesOf(instance.assignment)?.hasOwnNetwork);
  const servicesWithContainers = new Set<string>();
  for (const instance of onBridges)
    if (!isLeaving(instance) || phaseOf(instance, snapshot.monotonicMs) !== 'gone')
      servicesWithContainers.add(instance.assignment.service);
  const staying = onBridges.filter((instance) => !isLeaving(instance)).map((instance) => instance.assignment);
  const withIpv6 = new Set(staying.filter(({ run }) => run?.ipv6).map(({ service }) => service));
  const forBuilds = snapshot.buildsServices ?? [];
  for (const service of new Set([...staying.map((assignment) => assignment.service), ...forBuilds])) {
    const ensure = { kind: 'ensure_network', key: `network/${service}`, service } as const;
    if (!networkOf(snapshot, service))
      steps.actions.push({ ...ensure, hasIpv6: false, reason: 'containers of the service need it' });
    if (withIpv6.has(service) && !ipv6NetworkOf(snapshot, service))
      steps.actions.push({ ...ensure, hasIpv6: true, reason: 'containers of the service need IPv6' });
  }

  const unreadableServices = new Set([...snapshot.broken].map((name) => name.split('/')[0]));
  for (const network of [...snapshot.networks.value].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const { service, name } = network;
    if (servicesWithContainers.has(service) || forBuilds.includes(service)) continue;
    // A trial of `doctor` uses temporary services.
    if (unreadableServices.has(service) || isOnTrial(service, snapshot.nowMs)) continue;

    // Remove the sidecar's ports on the gateway first. A changed file may have any port.
    const file = snapshot.mesh.files.get(service);
    const isOnGateway = (address: string): boolean => address === hostPort(network.gateway, portOf(address));
    if (file && (!file.isIntact || localAddressesIn(file.config).some(isOnGateway))) continue;

    steps.actions.push({
      kind: 'remove_network',
      key: `network/${service}`,
      service,
      network: name,
      reason: 'no container of the service is left here',
    });
  }
  return steps;
}

/**
 * Plans the certificate, the configuration file and the reload of the sidecar for each service with instances here.
 * With a trusted store, it also removes the files of services of which certainly nothing is left. A job keeps a good
 * certificate for its next run.
 */
export function planMesh(snapshot: NodeSnapshot, instances: readonly LocalInstance[]): Steps {
  const steps: Steps = { actions: [], blocked: [] };
  if (!snapshot.mesh.enabled || snapshot.trustLevel === 'waiting') return steps;
  const services = meshInstancesByService(snapshot, instances);
  for (const [service, serviceInstances] of services) {
    steps.actions.push(...planServiceSidecar(snapshot, service, serviceInstances, steps.blocked));
  }
  if (snapshot.trustLevel !== 'trusted') return steps;

  const unreadableServices = new Set([...snapshot.broken].map((name) => name.split('/')[0]));
  const servicesInUnknownPhase = new Set(
    instances
      .filter((instance) => phaseOf(instance, snapshot.monotonicMs) === 'unknown')
      .map((instance) => instance.assignment.service),
  );
  const { files, certificates, previousCertificates, keptCertificates } = snapshot.mesh;
  // An incomplete certificate is listed only in `previousCertificates`, but its key is on disk and must be removed too.
  const servicesOnDisk = new Set([...files.keys(), ...certificates.keys(), ...previousCertificates.keys()]);
  for (const service of [...servicesOnDisk].sort()) {
    if (services.has(service) || unreadableServices.has(service) || servicesInUnknownPhase.has(service)) continue;

    const certificate = certificates.get(service);
    const isGood = certificate?.state === 'good' && !certificate.revoked;
    if (isGood && keptCertificates.has(service) && !files.has(service)) continue;
    const keepsCertificate =
      isGood && instances.some(({ assignment }) => assignment.service === service && assignment.job !== undefined);
    steps.actions.push({
      kind: 'remove_mesh_config',
      key: meshKey(service),
      service,
      keeps: keepsCertificate,
      reason: 'the service needs no sidecar here',
    });
  }
  return steps;
}

/**
 * Checks whether to request a certificate for a service: it has none, or one that is old, expired, revoked or from a
 * previous CA. Not if an operator has excluded it here (`barred`), or all its assignments are deleted: controllers sign
 * only for assigned services. A service that only drains gets no first certificate.
 */
function isCertificateDue(snapshot: NodeSnapshot, service: string, instances: readonly LocalInstance[]): boolean {
  const certificate = snapshot.mesh.certificates.get(service);
  // Controllers refuse to sign for a deleted node.
  if (snapshot.trustLevel !== 'trusted' && snapshot.identity?.certificate?.revoked?.reissue === false) return false;
  if (snapshot.mesh.barred.has(service) || instances.every((instance) => instance.origin === 'leaving')) return false;
  if (certificate?.state === 'good' && !isReplaceDue(certificate, snapshot.monotonicMs)) return false;
  return certificate !== undefined || instances.some((instance) => !isEnding(instance));
}

/** Returns why a service's certificate is requested. One that is still `good` is being replaced early. */
function whyDue(certificate: CertificateView | undefined): string {
  if (!certificate) return 'the service needs a certificate on this node';
  if (certificate.state === 'good' || certificate.revoked) return whyReplaced(certificate);
  return whyRenewed[certificate.state];
}

/**
 * Plans to rewrite a sidecar's configuration without the instances that are gone, while its other changes must wait:
 * another program may take their ports. Also restores the file if another program has changed it.
 */
function planRemovalOfGoneInstances(
  { mesh, trustLevel }: NodeSnapshot,
  service: string,
  instances: readonly LocalInstance[],
): NodeAction[] {
  const file = mesh.files.get(service);
  if (trustLevel !== 'trusted' || !file?.config) return [];

  const { instance: listed = [], ...withoutInstances } = file.config;
  const remaining = listed.filter(({ id }) => instances.some((instance) => instance.assignment.instance_id === id));
  if (file.isIntact && remaining.length === listed.length) return [];

  const config = remaining.length > 0 ? { ...file.config, instance: remaining } : withoutInstances;
  const reason = file.isIntact ? 'an instance has ended' : 'another program changed the file';
  return [{ kind: 'write_mesh_config', key: meshKey(service), service, config, reason }];
}

/**
 * Plans the certificate and the configuration file with which a sidecar serves one service. Adds to `blocked` if the
 * service cannot get its first file yet.
 */
function planServiceSidecar(
  snapshot: NodeSnapshot,
  service: string,
  instances: readonly LocalInstance[],
  blocked: Blocked[],
): NodeAction[] {
  const key = meshKey(service);
  const certificate = snapshot.mesh.certificates.get(service);
  const onDisk = snapshot.mesh.files.get(service);

  // The sidecar keeps the current certificate until the new one is here; the next plan then updates the configuration.
  const renewal: NodeAction[] = [];
  if (isCertificateDue(snapshot, service, instances))
    renewal.push({ kind: 'issue_certificate', key, service, first: !certificate, reason: whyDue(certificate) });
  const whileFileWaits = (): NodeAction[] => [...planRemovalOfGoneInstances(snapshot, service, instances), ...renewal];
  if (!certificate || certificate.state === 'expired') return whileFileWaits();

  const mayWrite = mayChangeConfig(snapshot, instances);
  const desired = mayWrite ? desiredConfigOf(snapshot, service, instances) : undefined;
  if (!onDisk && !desired) blocked.push({ key, ...explain('network_pending', { service }) });

  const isFileCurrent = onDisk?.isIntact && sameJson(desired, onDisk.config);
  if (desired && !isFileCurrent) {
    if (arePortsPending(snapshot, service)) return whileFileWaits();
    const reason = onDisk ? 'the configuration has changed' : 'the service has no configuration yet';
    return [{ kind: 'write_mesh_config', key, service, config: desired, reason }, ...renewal];
  }
  if (!onDisk || (mayWrite && !desired)) return whileFileWaits();

  return [
    ...renewal,
    ...planReload(snapshot, service, onDisk.digest),
    ...planPrune(snapshot, service, certificate.fingerprint),
  ];
}

/**
 * Checks whether the agent may change the configuration of a service. That needs a trusted store, with two exceptions:
 * a service that stops during an outage must get no new calls, and after a boot the file still drains the instances.
 */
function mayChangeConfig({ isFromLastBoot, trustLevel }: NodeSnapshot, instances: readonly LocalInstance[]): boolean {
  if (trustLevel === 'trusted' || isFromLastBoot) return true;
  return instances.some(({ isResting, outage }) => outage === 'stop' || isResting);
}

/** Plans a reload if a sidecar has missed a change. Usually it notices changes by itself, as it watches its files. */
function planReload({ mesh, monotonicMs, trust }: NodeSnapshot, service: string, configDigest: string): NodeAction[] {
  const waitedMs = monotonicMs - (mesh.pendingSinceMs ?? monotonicMs);
  if (waitedMs < reloadAfterMs || !mesh.asked.has(service)) return [];

  const reload = (reason: string): NodeAction[] => [{ kind: 'reload_sidecar', key: meshKey(service), service, reason }];
  const served = mesh.served.get(service);
  if (!served) return reload('the sidecar does not serve it yet');
  if (served.configDigest !== configDigest) return reload('the sidecar uses an old configuration');
  if (!hasBundle(served, trust?.bundle ?? served.trusts)) return reload('the sidecar uses old roots');
  return [];
}

/** Plans to delete the previous certificates of a service, once its sidecar uses the one with this fingerprint. */
function planPrune({ mesh }: NodeSnapshot, service: string, fingerprint: string): NodeAction[] {
  const directories = [...(mesh.previousCertificates.get(service) ?? [])];
  if (directories.length === 0 || mesh.served.get(service)?.fingerprintSha256 !== fingerprint) return [];
  return [
    { kind: 'prune_certificates', key: meshKey(service), service, directories, reason: 'the sidecar uses a newer one' },
  ];
}

/** Returns why a sidecar process is started, or replaced if it runs. */
function whyStarted(view: ProcessView | undefined): string {
  if (view?.state === 'running')
    return view.isLeaving ? 'it is shutting down' : 'its program or its settings have changed';
  return view?.state === 'exited' ? 'it exited' : 'this node needs it';
}

/**
 * Plans the sidecar processes: one for the node, or one for each service with a configuration file. Starts those that
 * do not run, once the firewall exists and their backoff has ended. Replaces one that is shutting down. With a trusted
 * store, also replaces outdated ones, and stops those that no service needs.
 */
export function planSidecars(snapshot: NodeSnapshot): Steps {
  const { mesh } = snapshot;
  const steps: Steps = { actions: [], blocked: [] };
  if (!mesh.enabled || snapshot.trustLevel === 'waiting') return steps;
  if (!mesh.processes.known) {
    steps.blocked.push({
      key: 'process/mesh-agent',
      ...explain('processes_unknown', { problem: mesh.processes.reason }),
    });
    return steps;
  }
  const desired = new Map(
    [...mesh.files.keys()].sort().map((service) => [meshProcessOf(mesh.isolation, service), service]),
  );
  // The node's sidecar always runs, because it takes longer to start than a container.
  if (mesh.isolation === 'node') desired.set(meshProcessOf('node', ''), '');
  for (const [process, service] of desired) {
    const view = mesh.processes.value.get(process);
    const key = `process/${process}`;
    const isRunning = view?.state === 'running';
    const needsReplacement = view?.isLeaving || (view?.isOutdated && snapshot.trustLevel === 'trusted');
    if (isRunning && !needsReplacement) continue;
    if (!isRunning && isTablePending(snapshot)) continue;

    if (isRunning && view.hasOtherUser) {
      steps.actions.push({ kind: 'stop_sidecar', key, process, reason: 'it must start again as another user' });
      continue;
    }
    const remainingMs = (view?.retryAtMs ?? 0) - snapshot.monotonicMs;
    if (remainingMs > 0) {
      steps.blocked.push({
        key,
        ...explain('crashed', { problem: 'the sidecar exited', failures: view?.failures }),
        retryAt: snapshot.nowMs + remainingMs,
      });
      continue;
    }
    const startDetails = { replaces: isRunning, restart: view?.state === 'exited', reason: whyStarted(view) };
    steps.actions.push({
      kind: 'start_sidecar',
      key,
      process,
      ...(mesh.isolation === 'service' && { service }),
      ...startDetails,
    });
  }
  if (snapshot.trustLevel !== 'trusted') return steps;
  for (const [process, view] of [...mesh.processes.value].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (desired.has(process) || view.state === 'absent') continue;
    steps.actions.push({ kind: 'stop_sidecar', key: `process/${process}`, process, reason: 'no service needs it' });
  }
  return steps;
}
