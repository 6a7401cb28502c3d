// Decides whether a grant covers a workload. Pure: operations ask before they write, the controller before it places,
// and the agent before each start.
// Guarantees: a service and each of its assignments give the same workload. The digest is a whole SHA-256, because a
// deployer chooses its input.
import { isLoopback } from '#model/core/address.ts';
import { healthOf, healthOfRevision } from '#model/apps/defaults.ts';
import { appAddrOf } from '#model/nodes/defaults.ts';
import { calledProtocolOf, extraPortsOf, hasEveryPort } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { backupCommandsOf } from '#model/backups/backups.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import { canonicalRun } from '#model/apps/revision.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, Grant, Node, Run, Service, ServiceInstance, ServiceRevision } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { withVersionsOf } from '#model/secrets/secrets.ts';
import {
  accessBeyond,
  furtherPortsOf,
  isFurtherPort,
  hostAccessOf,
  loopbackAccessOf,
  routeAccessOf,
  unitAccessOf,
} from './host-access.ts';
import { isReserved, nameAccessOf, nothingReserved, type Reserved, sharedAccessOf } from './reserved.ts';

/** What a grant must cover. */
export interface Workload {
  /** Empty if it is confined. */
  access: string[];
  /** The volumes and namespaces in `access` that no grant reserves. */
  unreserved?: string[];
  /** Digest of what executes; absent if it is confined, or registered. */
  spec?: string;
  /**
   * The image that it runs: a digest, or else the tag. Absent if it has none, or if the controller has not chosen it
   * yet.
   */
  image?: string;
}

type Execution = Pick<Assignment, 'backup' | 'health' | 'pre_stop' | 'protocol'> & Pick<Service, 'extra_ports'>;

/** In place of the mesh mode: by adding `stack`, a deployer would open ports that the operator has not seen. */
const everyPort = 'every_port';

/** Returns a workload's host access with a hash of all that it executes. Without host access, there is no hash. */
function workloadOf(
  run: Run,
  { access, unreserved }: Workload,
  port: number | undefined,
  mesh: string,
  { backup, extra_ports = [], health, pre_stop, protocol }: Execution,
): Workload {
  if (access.length === 0) return { access };
  const { command, path, type } = healthOf({ health, protocol });
  const executes = {
    run: canonicalRun(run),
    // The port of a process is allocated.
    port: abilitiesOf(run).isContainer && protocol !== undefined ? port : undefined,
    protocol,
    extra_ports: extraPortsOf({ extra_ports }),
    health: { type, command, path },
    pre_stop: pre_stop?.path,
    backup,
    mesh,
  };
  return { access, ...(unreserved && { unreserved }), spec: sha256Hex(canonicalJson(executes)) };
}

/**
 * Returns the host access that needs a grant: that of `run`, and `extraAccess`. A service also needs one if it uses a
 * volume, a namespace or a name that a grant reserves. If there is any access, it includes all volumes and shared
 * namespaces, so that the grant reserves them.
 */
function accessOf(service: string, run: Run, reserved: Reserved, extraAccess: readonly string[]): Workload {
  const hostAccess = [...new Set([...hostAccessOf(run), ...extraAccess])];
  const sharedAccess = [
    ...sharedAccessOf(run),
    ...(reserved.joined.includes(service) ? [`namespaces:${service}`] : []),
  ];
  // A service with a reserved name needs the access that is recorded with that name.
  const directAccess =
    hostAccess.length > 0 ? hostAccess : (reserved.names.find(([name]) => name === service)?.[1] ?? []);
  const unreserved = sharedAccess.filter((access) => !isReserved(access, reserved));
  if (directAccess.length === 0 && unreserved.length === sharedAccess.length) return { access: [] };
  return { access: [...directAccess, ...sharedAccess].sort(), ...(unreserved.length > 0 && { unreserved }) };
}

/** Adds the further ports of a service's routes to its access, unless it is confined. */
function withFurtherPorts(workload: Workload, service: Service): Workload {
  if (workload.access.length === 0) return workload;
  return { ...workload, access: [...workload.access, ...furtherPortsOf(service)].sort() };
}

/**
 * Returns the access that a grant for later revisions must list: such a grant reserves nothing itself, and lets
 * deployers declare any port.
 */
export function accessForLater({ access, unreserved = [] }: Workload): string[] {
  return access.filter((access) => !unreserved.includes(access) && !isFurtherPort(access));
}

/**
 * Returns the workload of a service's new instances, by default of the requested revision. A service without `run` is
 * confined.
 */
export function workloadOfService(
  service: Service,
  reserved: Reserved,
  spec: Pick<Service, keyof ServiceRevision['spec']> = service,
): Workload {
  if (!spec.run) return { access: [] };
  const protocol = calledProtocolOf(spec);
  const health =
    service.kind === 'job' ? ({ type: 'none' } as const) : (healthOfRevision(service.health, spec.health) ?? {});
  const extraAccess = [...nameAccessOf(service, reserved), ...routeAccessOf(service), ...unitAccessOf(spec)];
  return workloadOf(
    withVersionsOf(spec.run, service.run),
    withFurtherPorts(accessOf(service.name, spec.run, reserved, extraAccess), service),
    spec.ports[spec.protocol],
    hasEveryPort({ ...service, run: spec.run }) ? everyPort : meshModeOf(service),
    {
      health,
      extra_ports: spec.extra_ports ?? [],
      ...(protocol !== undefined && { protocol }),
      ...backupCommandsOf(service),
      ...(service.pre_stop && { pre_stop: service.pre_stop }),
    },
  );
}

/**
 * Checks whether the grant has the digest of exactly what the service executes, which shows that an operator has seen
 * it. A grant for later revisions does not show that.
 */
export function isGrantedAsItIs(service: Service, grant: Grant | undefined): boolean {
  // A confined workload has no digest. Listing the service as joined gives it host access, and therefore a digest.
  const { spec } = workloadOfService(service, { ...nothingReserved, joined: [service.name] });
  return grant?.spec_sha256 !== undefined && grant.spec_sha256 === spec;
}

/** An instance that an operator has registered, with the record of its node if that is known. */
export interface Registered {
  instance: Pick<ServiceInstance, 'granted_for' | 'ip' | 'port'>;
  node: Pick<Node, 'app_addr' | 'ip'> | undefined;
}

/**
 * Returns what an operator grants by registering an instance: its port, for a sidecar with this protocol, or `none`
 * without a sidecar.
 */
export function grantedByRegistering(service: Service): NonNullable<ServiceInstance['granted_for']> {
  return service.run || meshModeOf(service) === 'none' ? 'none' : service.protocol;
}

/**
 * Returns the ports of a registered instance that need a grant. Its sidecar connects to the node's `app_addr`; without
 * one, callers connect to its `ip`. Its own port needs none while the service reaches it as the operator saw: another
 * way could lead to another program, or let callers forge the header with their identity.
 */
export function registeredAccessOf(service: Service, { instance, node }: Registered): string[] {
  const { granted_for: grantedFor = 'none', ip, port } = instance;
  const hasSidecar = meshModeOf(service) !== 'none';
  const isLocalOnly = node !== undefined && (isLoopback(node.ip) || (hasSidecar && appAddrOf(node) !== node.ip));
  const ownPortNeedsGrant = grantedFor === 'none' ? isLocalOnly : grantedFor !== grantedByRegistering(service);
  const extraPorts = extraPortsOf(service).map((port) => port.host_port ?? port.port);
  // All users of the machine reach these ports, so a deployer could answer in place of a local program.
  const upstreamPorts = hasSidecar ? (service.upstreams ?? []).flatMap(({ bind }) => bind ?? []) : [];
  return loopbackAccessOf(ip, port, [...(ownPortNeedsGrant ? [port] : []), ...extraPorts, ...upstreamPorts]);
}

const workloads = new WeakMap<Assignment, { reserved: Reserved; workload: Workload }>();

/**
 * Returns what a grant must cover for an instance: its access to the machine and, unless it was registered by hand,
 * its spec and image. The result is cached, so the caller must not change the assignment later.
 */
export function workloadOfAssignment(assignment: Assignment, reserved: Reserved): Workload {
  const known = workloads.get(assignment);
  if (known?.reserved === reserved) return known.workload;
  const workload = workloadWithRoute(assignment, reserved, []);
  workloads.set(assignment, { reserved, workload });
  return workload;
}

/** Returns the workload of an instance with the access of a route that is to lead to it. */
export function workloadWithRoute(
  assignment: Assignment,
  reserved: Reserved,
  routeAccess: readonly string[],
): Workload {
  const { app, host_access: access = [], image_digest: digest, managed, mesh, run } = assignment;
  if (!managed || !run) return { access: [...access, ...routeAccess] };
  const image = digest ?? run.image;
  return {
    ...workloadOf(
      run,
      accessOf(assignment.service, run, reserved, [...routeAccess, ...unitAccessOf(assignment)]),
      app?.container_port,
      mesh.every_port ? everyPort : mesh.mode,
      assignment,
    ),
    ...(image !== undefined && { image }),
  };
}

/**
 * Why a grant does not cover a workload. `access`: it lacks some. `spec`, `image`: it is for another one. `placement`:
 * for other nodes.
 */
export interface GrantGap {
  lacks: 'grant' | 'access' | 'spec' | 'image' | 'placement';
  /** The access that is not granted. */
  access: string[];
}

/** `revision`: the grant does not cover the previous revision, which a rollout keeps or restores. */
export type StartGap = GrantGap | { lacks: 'revision'; access: string[] };

type Terms = Pick<Grant, 'access' | 'image' | 'later_revisions' | 'spec_sha256'>;

/** The digest of registered instances among the previous terms of a grant. */
export const withoutSpec = sha256Hex('');

/**
 * Returns what a grant lacks to cover a workload: access, its spec or its image. Undefined if it covers it. The ports
 * of routes count only when they are added (`gapAfter`), because the grants of release 2.0.0 list none.
 */
function gapIn(terms: Terms, workload: Workload): GrantGap | undefined {
  const { access, image, spec } = workload;
  const needed = terms.later_revisions ? accessForLater(workload) : access.filter((access) => !isFurtherPort(access));
  const missingAccess = accessBeyond(terms.access, needed);
  if (missingAccess.length > 0) return { lacks: 'access', access: missingAccess };
  // An app may pull from a loopback port, or listen there, which is no reason to publish the program at that port.
  // A workload without a spec digest is a registered instance, which the grant of an app must not cover.
  const isGrantForApp = !terms.later_revisions && (terms.spec_sha256 ?? withoutSpec) !== withoutSpec;
  if (spec === undefined && isGrantForApp && access.some((access) => access.startsWith('loopback:')))
    return { lacks: 'spec', access };
  if (terms.later_revisions || spec === undefined) return undefined;
  if (terms.spec_sha256 !== spec) return { lacks: 'spec', access };
  return image !== undefined && terms.image !== undefined && image !== terms.image
    ? { lacks: 'image', access }
    : undefined;
}

/**
 * Returns why a service may not request a workload; undefined if it may. `Grant.previous` does not count, so a deployer
 * can't go back.
 */
export function requestGap(grant: Grant | undefined, service: Service, workload: Workload): GrantGap | undefined {
  const { access } = workload;
  if (access.length === 0) return undefined;
  if (!grant) return { lacks: 'grant', access };
  return gapIn(grant, workload) ?? (isWithinPlacement(grant, service) ? undefined : { lacks: 'placement', access });
}

/** Returns why a workload may not run; undefined if it may. `Grant.previous` counts too. */
export function runGap(grant: Grant | undefined, workload: Workload): GrantGap | undefined {
  if (workload.access.length === 0) return undefined;
  if (!grant) return { lacks: 'grant', access: workload.access };
  const gap = gapIn(grant, workload);
  return gap && grant.previous?.some((terms) => !gapIn(terms, workload)) ? undefined : gap;
}

/** Returns the reason `grant_missing` for a workload that waits for its grant. */
export function grantMissing(
  service: string,
  { spec }: Workload,
  { access, lacks }: StartGap,
): Reason<'grant_missing'> {
  // As much as the details of a reason may have.
  return reasonOf('grant_missing', {
    service,
    lacks,
    access: access.slice(0, 64).map((access) => access.slice(0, 1024)),
    spec_sha256: spec,
  });
}

/** Checks whether the service's placement allows no node that the grant's does not. */
export function isWithinPlacement({ placement: granted = {} }: Grant, { placement = {} }: Service): boolean {
  return (['roles', 'constraints'] as const).every((field) =>
    (granted[field] ?? []).every((value) => placement[field]?.includes(value)),
  );
}
