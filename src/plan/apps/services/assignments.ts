// Resolves what an agent needs to run one instance: when the instance is created, and in place if the service changes
// without a new revision.
// Guarantees: run, resources, app and revision of an assignment never change; health, drain, sidecar, the recorded
// image digest and the versions of secrets that are not part of the revision may.
// Ports that the instances of a service on a node share are allocated once and stay.
import { backupCommandsOf } from '#model/backups/backups.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { drainSecondsOf, healthOf, healthOfRevision } from '#model/apps/defaults.ts';
import { appAddrOf } from '#model/nodes/defaults.ts';
import {
  calledProtocolOf,
  extraPortsOf,
  fixedPortsOf,
  type PortsSpec,
  type ResolvedExtraPort,
} from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { resolveRun } from '#model/apps/run.ts';
import type { Assignment, InstancePort, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { sameJson } from '#model/core/json.ts';
import { withVersionsOf } from '#model/secrets/secrets.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import type { InstanceSpec, RevisionSpec } from '#plan/apps/rollouts/spec.ts';
import { portKeyOf } from '#plan/placement/ports.ts';
import { heldAddressOf, type NodeUse, countAllocated, countInRange } from '#plan/placement/node-usage.ts';
import { oncePer } from '#model/core/once-per.ts';
import { allocateSidecar } from '#plan/placement/sidecar-ports.ts';

/**
 * Returns the health check of an instance. `revision`: the health check of its revision; `protocol`: undefined if it
 * has no port.
 */
function healthFor(
  service: Service,
  revision: Service['health'],
  protocol: Assignment['protocol'],
): Assignment['health'] {
  const health = healthOfRevision(service.health, revision);
  return healthOf({ protocol, ...(health && { health }) });
}

/** Ports that only one instance uses: the app's, and those of the sidecar if it has one. */
export type OwnPorts = Pick<ServiceInstance, 'port' | 'mesh_port' | 'extra_ports'>;

/** Takes the ports of a new instance; undefined if there are too few, which the caller should have checked. */
export function takePorts(
  use: NodeUse,
  service: Service,
  spec: PortsSpec & Pick<RevisionSpec, 'extra_ports' | 'run'>,
): OwnPorts | undefined {
  const extra = extraPortsOf(spec);
  for (const port of machinePortsOf(spec.run)) use.ports.take(port.addr, portKeyOf(port));
  const [main, ...extraPairs] = takePairs(use, service, fixedPortsOf({ ...spec, extra_ports: extra }), spec.run) ?? [];
  if (main) {
    const ports = [main, ...extraPairs].flatMap(({ app, mesh }) => [app, mesh]);
    countAllocated(use, { service: service.name, stack: service.stack }, countInRange(use.range, ports, spec.run), 1);
  }
  return (
    main && {
      port: main.app,
      ...(main.mesh !== undefined && { mesh_port: main.mesh }),
      ...withPairs(extra, extraPairs),
    }
  );
}

/**
 * Allocates an instance's extra ports; undefined if none is free. Without any, the result is empty, so the record stays
 * as it was.
 */
export function takeExtraPorts(
  use: NodeUse,
  service: Service,
  ports: readonly ResolvedExtraPort[],
): Pick<ServiceInstance, 'extra_ports'> | undefined {
  const pairs = takePairs(
    use,
    service,
    ports.map((port) => port.host_port),
  );
  return pairs && withPairs(ports, pairs);
}

interface Pair {
  app: number;
  mesh?: number;
}

function withPairs(ports: readonly ResolvedExtraPort[], pairs: readonly Pair[]): Pick<ServiceInstance, 'extra_ports'> {
  const taken = ports.flatMap((port, at): InstancePort[] => {
    const { app, mesh } = pairs[at] ?? {};
    return app === undefined ? [] : [{ ...port, app_port: app, ...(mesh !== undefined && { mesh_port: mesh }) }];
  });
  return taken.length === 0 ? {} : { extra_ports: taken };
}

/**
 * Takes an app port and a mesh port for each of `ports`. Fixed ones are taken first, so that none is allocated for
 * another port.
 */
function takePairs(
  use: NodeUse,
  service: Service,
  ports: readonly (number | undefined)[],
  run?: Run,
): Pair[] | undefined {
  const appAddr = heldAddressOf(run, appAddressOf(use, meshModeOf(service)));
  for (const port of ports) if (port !== undefined) use.ports.take(appAddr, port);
  const pairs: Pair[] = [];
  for (const port of ports) {
    const app = port ?? use.ports.allocate(appAddr, use.range);
    const mesh = meshModeOf(service) === 'none' ? undefined : use.ports.allocate(use.node.ip, use.range);
    if (app === undefined || (mesh === undefined && meshModeOf(service) !== 'none')) return undefined;
    pairs.push({ app, ...(mesh !== undefined && { mesh }) });
  }
  return pairs;
}

/** Returns the address of an app: the node's app_addr, or its ip if there is no sidecar. */
export function appAddressOf(use: Pick<NodeUse, 'node'>, meshMode: 'agent' | 'none'): string {
  return meshMode === 'none' ? use.node.ip : appAddrOf(use.node);
}

/** Resolves the `run` that all new instances of a revision share. */
const runOfNew = oncePer(({ service, spec }: InstanceSpec) => resolveRun(runOfRevision(service, spec)));

/** Returns the fields that each new instance of a service or a job gets from its place. */
export function startingOn(use: NodeUse, ports: OwnPorts, { metadata, name }: Service, nowMs: number) {
  const version = metadata?.['version'];
  const place = { service: name, node_id: use.view.id, ip: use.node.ip, ...ports };
  return {
    ...place,
    state: 'starting',
    ...(version !== undefined && { version }),
    registered_at: timestamp(nowMs),
  } as const;
}

/** Returns the managed assignment of a new instance that has its node, ports, slot and revision. */
export function managedAssignment(use: NodeUse, from: InstanceSpec, instance: ServiceInstance): Assignment {
  const { service, spec } = from;
  const run = runOfNew(from);
  const protocol = calledProtocolOf(spec);
  const hasOwnAddress = abilitiesOf(run).hasOwnNetwork || run.guest_address !== undefined;
  const containerPort = hasOwnAddress ? spec.ports[spec.protocol] : undefined;
  return {
    instance_id: instance.instance_id,
    service: service.name,
    node_id: instance.node_id,
    ...(service.stack !== undefined && { stack: service.stack }),
    ...(instance.slot !== undefined && { slot: instance.slot }),
    revision: from.revision,
    managed: true,
    desired: 'running',
    drain_s: drainSecondsOf(service),
    run,
    ...(from.imageDigest !== undefined && { image_digest: from.imageDigest }),
    ...(spec.resources && { resources: spec.resources }),
    health: healthFor(service, spec.health, protocol),
    ...(protocol !== undefined && { protocol }),
    app: {
      addr: appAddressOf(use, meshModeOf(service)),
      port: instance.port,
      container_port: containerPort ?? instance.port,
    },
    ...(instance.extra_ports && { extra_ports: instance.extra_ports }),
    ...(spec.subsets && { subsets: spec.subsets }),
    mesh: allocateSidecar(use, spec.subsets ? { ...service, subsets: spec.subsets } : service, instance.mesh_port, run),
    ...endingOf(service),
  };
}

/**
 * Returns the fields that say how an instance stops, its order in a reboot, and its backup commands. They are not part
 * of a revision.
 */
export function endingOf(
  service: Service,
): Pick<Assignment, 'after' | 'after_started' | 'backup' | 'pre_stop' | 'stop_after_s'> {
  const { after, after_started, disconnect, pre_stop } = service;
  return {
    ...(after && { after }),
    ...(after_started && { after_started }),
    ...(pre_stop && { pre_stop }),
    ...backupCommandsOf(service),
    ...(disconnect?.stop_after_s !== undefined && { stop_after_s: disconnect.stop_after_s }),
  };
}

/**
 * Builds the assignment of an app that the operator starts: the agent runs only its sidecar and probe. `access`: what
 * needs a grant.
 */
export function unmanagedAssignment(
  use: NodeUse,
  service: Service,
  instance: ServiceInstance,
  access: string[],
): Assignment {
  return {
    instance_id: instance.instance_id,
    service: service.name,
    node_id: instance.node_id,
    managed: false,
    ...(access.length > 0 && { host_access: access }),
    desired: 'running',
    drain_s: drainSecondsOf(service),
    health: healthOf(service),
    protocol: service.protocol,
    app: { addr: appAddressOf(use, meshModeOf(service)), port: instance.port, container_port: instance.port },
    ...(instance.extra_ports && { extra_ports: instance.extra_ports }),
    mesh: allocateSidecar(use, service, instance.mesh_port, undefined),
  };
}

/** Returns the record of an instance with the ports that its assignment uses; the same object if nothing changes. */
export function withLocalPorts(
  instance: ServiceInstance,
  { mesh, protocol }: Pick<Assignment, 'mesh' | 'protocol'>,
): ServiceInstance {
  const { control, upstreams = [] } = mesh;
  const { mesh_port: meshPort } = instance;
  const ports = { ...(control !== undefined && { control }), ...(upstreams.length > 0 && { upstreams }) };
  const used = {
    // Callers use a mesh port whenever the record has one.
    ...(mesh.mode !== 'none' && meshPort !== undefined && { mesh_port: meshPort }),
    // Another program may listen there. A ready instance keeps the mark, or callers would come before its sidecar.
    ...(protocol === undefined && (!mesh.every_port || instance.has_no_port) && { has_no_port: true }),
    ...(Object.keys(ports).length > 0 && { local_ports: ports }),
  };
  if (
    used.mesh_port === meshPort &&
    used.has_no_port === instance.has_no_port &&
    sameJson(used.local_ports, instance.local_ports)
  )
    return instance;
  const { has_no_port: _noPort, local_ports: _ports, mesh_port: _meshPort, ...rest } = instance;
  return { ...rest, ...used };
}

/**
 * Returns the current health check of an instance. While a rollout adds or removes the port of its service, it keeps
 * its own.
 */
export function healthNow(service: Service, { health, protocol }: Assignment): Assignment['health'] {
  const agreesOnHavingPort = (protocol === undefined) === (calledProtocolOf(service) === undefined);
  return agreesOnHavingPort ? healthFor(service, health, protocol) : health;
}

/**
 * Returns the assignment with the secret versions that its service requests now, or the same object. The caller must
 * check the grant.
 */
export function withRequestedVersions(service: Service, assignment: Assignment): Assignment {
  const run =
    assignment.run && assignment.stack === service.stack ? withVersionsOf(assignment.run, service.run) : undefined;
  return !run || run === assignment.run ? assignment : { ...assignment, run };
}

/**
 * Returns the assignment with its service's secret versions, hooks and probe: what changes in place, as far as a grant
 * covers it.
 */
export function withInPlaceChanges(service: Service, assignment: Assignment): Assignment {
  const next = withRequestedVersions(service, assignment);
  if (!assignment.managed || assignment.job || service.kind === 'job') return next;
  const { backup: _commands, pre_stop: _hook, ...rest } = next;
  return { ...rest, ...endingOf(service), health: healthNow(service, assignment) };
}

/** Returns the updated assignment; its identity and its run spec stay. */
export function refreshedAssignment(
  use: NodeUse,
  service: Service,
  assignment: Assignment,
  imageDigest: string | undefined,
): Assignment {
  const {
    after: _after,
    after_started: _started,
    backup: _commands,
    pre_stop: _hook,
    stop_after_s: _limit,
    ...rest
  } = assignment;
  const next: Assignment = {
    ...rest,
    ...(assignment.managed && endingOf(service)),
    drain_s: drainSecondsOf(service),
    health: healthNow(service, assignment),
    mesh: allocateSidecar(use, service, assignment.mesh.bind?.port, assignment.run),
  };
  if (next.image_digest === undefined && imageDigest !== undefined) next.image_digest = imageDigest;
  return next;
}
