// For tests: short ways to create a node's snapshot, and to apply a plan to it.
import { imageKey } from '#plan/core/node/images-view.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { knownUnits } from '#plan/core/node/engines.ts';
import type { Assignment, DriverName, Grant } from '#model/core/generated.ts';
import {
  type InstanceMemory,
  instanceName,
  meshProcessOf,
  type NodeAction,
  type NodeSnapshot,
  type ProcessView,
  type ServedView,
} from '#plan/core/node/snapshot.ts';
import { remember, withoutGone } from '#plan/apps/instances/remembered.ts';
import { firstProbeState } from '#plan/apps/health/readiness-and-crashes.ts';
import type { Unit, UnitNetwork } from '#plan/core/unit.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { SidecarConfig, SidecarFile } from '#plan/core/node/sidecar-config.ts';

export const shortestDay = 1_798_000_000_000;

export function assignment(id: string, change: Partial<Assignment> = {}): Assignment {
  const at = Number.parseInt(sha256Hex(id).slice(0, 6), 16) % 3000;
  return {
    instance_id: id,
    service: 'web',
    node_id: 'n',
    revision: '0123456789abcdef',
    managed: true,
    desired: 'running',
    run: { driver: 'docker', image: 'app:1' },
    health: { type: 'http', path: '/' },
    protocol: 'http',
    app: { addr: '127.0.0.11', port: 20_000 + at, container_port: 80 },
    mesh: { mode: 'agent', bind: { addr: '10.0.0.1', port: 25_000 + at }, control: 19_000 },
    ...change,
  };
}

export function unit(id: string, change: Partial<Unit> = {}, service = 'web'): Unit {
  return {
    id: `u-${id}`,
    labels: { cluster: 'c', node: 'n', service, instance: id, revision: '0123456789abcdef' },
    state: 'running',
    startedAt: 1,
    ...change,
  };
}

export function network(service = 'web'): UnitNetwork {
  return { name: `net-${service}`, service, subnet: '10.210.0.0/26', gateway: '10.210.0.1', bridge: `br-${service}` };
}

/** Returns the second network of a service, for containers with IPv6. */
export function ipv6Network(service = 'web'): UnitNetwork {
  const ipv6 = { subnet: 'fd00:0:0:1::/64', gateway: 'fd00:0:0:1::1' };
  return {
    name: `net-${service}-ipv6`,
    service,
    subnet: '10.210.1.0/26',
    gateway: '10.210.1.1',
    ipv6,
    bridge: `br6-${service}`,
  };
}

/** Returns the configuration of a sidecar without ports. */
export function sidecarConfig(name = 'web', change: Partial<SidecarConfig> = {}): SidecarConfig {
  const cluster = { cluster_id: 'c', environment: 'dev', node_id: 'n', chainfire_endpoint: [] };
  return {
    service: { name },
    cluster,
    mtls: { mode: 'auto', ca_cert_path: '/b', cert_path: '/c', key_path: '/k' },
    ...change,
  };
}

/** Returns the file after the agent has written this configuration. */
export function sidecarFile(config = sidecarConfig()): SidecarFile {
  return { digest: sha256Hex(JSON.stringify(config)), config, isIntact: true };
}

/** The rules of a node without apps. */
export const noRules: FirewallRules = {
  agentUid: 0,
  processUids: { from: 66_000, to: 79_999 },
  bridges: [],
  ports: [],
  callers: [],
  extraPorts: [],
};

/** Returns an empty node with a trusted store and no assignments. */
export function nodeState(change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  return {
    nowMs: shortestDay,
    monotonicMs: 1_000_000,
    clusterId: 'c',
    nodeId: 'n',
    environment: 'dev',
    appAddr: '127.0.0.11',
    trustLevel: 'trusted',
    distrustReason: undefined,
    storeOutage: { forMs: 0, triedForMs: 0 },
    policy: {},
    assignments: [],
    broken: new Set(),
    leaving: [],
    grants: processGrants([...(change.assignments ?? []), ...(change.leaving ?? [])]),
    untouched: new Set(),
    engines: { docker: { known: true, value: [] }, process: { known: true, value: [] } },
    networks: { known: true, value: [] },
    images: new Set(),
    memory: new Map(),
    hooks: new Map(),
    secrets: { root: '/run/memory', cached: [], written: new Map() },
    begun: new Set(),
    outputs: new Set(),
    mesh: {
      enabled: true,
      isolation: 'node',
      files: new Map(),
      certificates: new Map(),
      previousCertificates: new Map(),
      keptCertificates: new Set(),
      barred: new Map(),
      bundleFile: '/bundle.pem',
      processes: { known: true, value: new Map() },
      served: new Map(),
      asked: new Set(),
      store: { chainfire_endpoint: ['http://127.0.0.1:2379'] },
    },
    caddy: {
      mode: 'managed',
      listen: [':80'],
      table: undefined,
      tableUnknown: false,
      running: { known: false, reason: 'not asked' },
      process: { known: true, value: { state: 'absent' } },
    },
    busy: new Set(),
    waits: new Map(),
    ...change,
  };
}

function withUnits(snapshot: NodeSnapshot, driver: DriverName, change: (units: Unit[]) => Unit[]): NodeSnapshot {
  return {
    ...snapshot,
    engines: { ...snapshot.engines, [driver]: { known: true, value: change([...knownUnits(snapshot, driver)]) } },
  };
}

function withMesh(snapshot: NodeSnapshot, change: Partial<NodeSnapshot['mesh']>): NodeSnapshot {
  const mesh = { ...snapshot.mesh, ...change };
  const running = mesh.processes.known ? mesh.processes.value : new Map<string, ProcessView>();
  const served = new Map<string, ServedView>();
  for (const [service, { config, digest }] of mesh.files) {
    if (running.get(meshProcessOf(mesh.isolation, service))?.state !== 'running') continue;
    const fingerprintSha256 = mesh.certificates.get(service)?.fingerprint ?? '';
    const instances = (config?.instance ?? []).map(({ id }) => id);
    served.set(service, { configDigest: digest, instances, fingerprintSha256, trusts: [], problems: [], taken: [] });
  }
  return { ...snapshot, mesh: { ...mesh, served, asked: new Set(served.keys()) } };
}

function withEntry<V>(map: ReadonlyMap<string, V>, key: string, value: V | undefined): Map<string, V> {
  const next = new Map(map);
  if (value === undefined) next.delete(key);
  else next.set(key, value);
  return next;
}

/** Returns the snapshot after a successful action. */
export function applied(snapshot: NodeSnapshot, action: NodeAction): NodeSnapshot {
  if ('driver' in action || action.kind === 'ensure_network' || action.kind === 'remove_network')
    return afterUnitAction(snapshot, action);
  if (action.key === 'caddy') return { ...snapshot, caddy: { ...snapshot.caddy, ...caddyAfter(action) } };
  return withMesh(snapshot, meshAfter(snapshot.mesh, action));
}

function afterUnitAction(snapshot: NodeSnapshot, action: NodeAction): NodeSnapshot {
  const networks = snapshot.networks.known ? snapshot.networks.value : [];
  switch (action.kind) {
    case 'ensure_network':
      return {
        ...snapshot,
        networks: { known: true, value: [...networks, (action.hasIpv6 ? ipv6Network : network)(action.service)] },
      };
    case 'remove_network':
      return { ...snapshot, networks: { known: true, value: networks.filter((one) => one.name !== action.network) } };
    case 'ensure_image':
      return { ...snapshot, images: new Set([...snapshot.images, imageKey(action.image, action.stack)]) };
    case 'create_unit': {
      const { instance, service, spec } = action;
      return withUnits(snapshot, action.driver, (units) => [
        ...units,
        {
          id: `u-${service}-${instance}`,
          labels: spec.labels,
          state: 'created',
          ...(spec.address !== undefined && { address: spec.address }),
        },
      ]);
    }
    case 'start_unit': {
      const started = (one: Unit): boolean =>
        one.labels.instance === action.instance && one.labels.service === action.service;
      return withUnits(snapshot, action.driver, (units) =>
        units.map((one) => (started(one) ? { ...one, state: 'running' } : one)),
      );
    }
    case 'pre_stop':
      return {
        ...snapshot,
        hooks: withEntry(snapshot.hooks, `${action.service}/${action.instance}`, { unit: action.unit, over: true }),
      };
    case 'stop_unit':
      return withUnits(snapshot, action.driver, (units) =>
        units.map((one) => (one.id === action.unit ? { ...one, state: 'exited' } : one)),
      );
    case 'remove_unit':
      return withUnits(snapshot, action.driver, (units) => units.filter((one) => one.id !== action.unit));
    default:
      throw new TypeError(`${action.kind} is no action on units`);
  }
}

function meshAfter(mesh: NodeSnapshot['mesh'], action: NodeAction): Partial<NodeSnapshot['mesh']> {
  const processes = (name: string, view: ProcessView | undefined): Partial<NodeSnapshot['mesh']> => ({
    processes: {
      known: true,
      value: withEntry(mesh.processes.known ? mesh.processes.value : new Map<string, ProcessView>(), name, view),
    },
  });
  switch (action.kind) {
    case 'issue_certificate': {
      const previous = mesh.certificates.get(action.service)?.fingerprint;
      const fingerprint = `f${Number(previous?.slice(1) ?? 0) + 1}`;
      const files = { certFile: `/${fingerprint}/cert.pem`, keyFile: `/${fingerprint}/key.pem` };
      return {
        certificates: withEntry(mesh.certificates, action.service, {
          fingerprint,
          state: 'good',
          notAfter: shortestDay * 2,
          ...files,
        }),
        ...(previous !== undefined && {
          previousCertificates: withEntry(mesh.previousCertificates, action.service, [previous]),
        }),
      };
    }
    case 'write_mesh_config':
      return { files: withEntry(mesh.files, action.service, sidecarFile(action.config)) };
    case 'remove_mesh_config':
      return {
        files: withEntry(mesh.files, action.service, undefined),
        ...(action.keeps
          ? { keptCertificates: new Set([...mesh.keptCertificates, action.service]) }
          : { certificates: withEntry(mesh.certificates, action.service, undefined) }),
        previousCertificates: withEntry(mesh.previousCertificates, action.service, undefined),
      };
    case 'prune_certificates':
      return { previousCertificates: withEntry(mesh.previousCertificates, action.service, undefined) };
    case 'start_sidecar':
      return processes(action.process, { state: 'running' });
    case 'stop_sidecar':
      return processes(action.process, undefined);
    case 'reload_sidecar':
      return {};
    default:
      throw new TypeError(`${action.kind} is no action on the sidecar`);
  }
}

function caddyAfter(action: NodeAction): Partial<NodeSnapshot['caddy']> {
  switch (action.kind) {
    case 'start_caddy':
      return { process: { known: true, value: { state: 'running' } }, running: { known: true, value: { admin: {} } } };
    case 'stop_caddy':
      return {
        process: { known: true, value: { state: 'absent' } },
        running: { known: false, reason: 'it does not run' },
      };
    case 'put_routes':
      return {
        running: {
          known: true,
          value: action.path.split('/').reduceRight((value: object, name) => ({ [name]: value }), action.value),
        },
      };
    case 'remove_routes':
      return { running: { known: true, value: {} } };
    default:
      throw new TypeError(`${action.kind} is no action on Caddy`);
  }
}

/**
 * Returns the next snapshot after some time: the memory is kept, and instances of which nothing is left are removed.
 */
export function later(snapshot: NodeSnapshot, byMs: number): NodeSnapshot {
  const moved = { ...snapshot, nowMs: snapshot.nowMs + byMs, monotonicMs: snapshot.monotonicMs + byMs };
  const work = localInstancesOf(moved);
  const desired = {
    environment: '',
    appAddr: '',
    assignments: [...moved.assignments],
    broken: [...moved.broken],
    leaving: [...moved.leaving],
  };
  const { leaving } = withoutGone(desired, work, moved);
  return { ...moved, leaving, memory: remember(moved, work, new Map(), () => 0.5) };
}

/** Returns a node on which these assignments run, with passing probes and sidecars that serve them. */
export function running(...assignments: Assignment[]): NodeSnapshot {
  const units = assignments.map((one) => unit(one.instance_id, {}, one.service));
  const services = new Set(assignments.map((one) => one.service));
  const memory = new Map<string, InstanceMemory>();
  for (const one of assignments) {
    memory.set(instanceName(one), { probe: { ...firstProbeState('x', true, 0), probes: 1 } });
  }
  return nodeState({
    assignments,
    engines: { docker: { known: true, value: units }, process: { known: true, value: [] } },
    networks: { known: true, value: [...services].map(network) },
    memory,
  });
}

/** Returns a grant for each service of processes among these assignments. */
function processGrants(assignments: readonly Assignment[]): Grant[] {
  const services = new Set(assignments.filter(({ run }) => run?.driver === 'process').map(({ service }) => service));
  return [...services].map((service) => ({ service, access: ['process'], later_revisions: true }));
}
