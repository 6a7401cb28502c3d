// Lists the ports of the machine that a node's apps and sidecars have, each with its owner and its state. Pure.
// Guarantees: a port that another program has first is refused: it gets no rule and no sidecar, so that program keeps
// its clients. A port that a sidecar's configuration may name, or that a started app has, is not new: a program that
// takes it later is an impostor. A private port stays in the table until its sidecar has closed it.
import { hostPortsOf } from '#model/network/ports.ts';
import { appAbilitiesOf, driverOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { reservedService } from '#model/network/rules.ts';
import type { Port } from '#plan/core/node/firewall-rules.ts';
import { localAddressesIn } from '#plan/core/node/sidecar-config.ts';
import { listens } from '#plan/core/node/local-instance.ts';
import {
  controlAddress,
  hostPort,
  localAddress,
  needsMesh,
  networkOf,
  portNeededByCluster,
  portOf,
} from '#plan/network/addresses/service-addresses.ts';
import {
  instanceKey,
  instanceName,
  meshKey,
  type NewPort,
  type NodeSnapshot,
  writtenRulesOf,
} from '#plan/core/node/snapshot.ts';
import { ownUsersOf, startedUnitsOf, uidOf } from './port-users.ts';

/** One row of the table. A port has a row for each assignment that names it. */
export interface NodePort extends Port {
  owner: {
    /**
     * The program that listens. A sidecar does so at the control port and the `upstreams` of its app, Caddy at its
     * admin API.
     */
    program: 'process' | 'host_container' | 'sidecar' | 'caddy';
    /** Absent for Caddy, and for a closing port. */
    assignment?: Assignment;
    /**
     * The user of the machine that the port is for. For the port of a process: only if no other service has that user.
     */
    uid?: number | undefined;
    /**
     * Whether the app was registered by hand. It may then have any user of the machine, except those of the agent's
     * processes.
     */
    isUserUnknown?: boolean;
  };
  /**
   * - `private`: only the owner listens, and only its user connects.
   * - `public`: only the owner listens, and any user connects.
   * - `shared`: another program of the machine may listen too.
   */
  access: 'private' | 'public' | 'shared';
  /**
   * - `new`: the owner is about to take it.
   * - `refused`: another program had it first, or a program of the cluster needs it.
   * - `claimed`: the sidecar's configuration has it, or the app has started once.
   * - `running`: the app runs now.
   * - `closing`: no assignment has it any more, but a sidecar may still listen there.
   */
  state: 'new' | 'refused' | 'claimed' | 'running' | 'closing';
}

/** Returns a port as `ADDRESS:PORT`. */
export const addressOf = ({ address, port }: Port): string => hostPort(address, port);

/**
 * Lists the ports of the machine that the node's apps, its sidecars and Caddy's admin API use, each with its owner, its
 * access and its state. Containers on a bridge have their own addresses, so their apps have no rows.
 */
export function portTableOf(snapshot: NodeSnapshot): NodePort[] {
  const serviceByUid = ownUsersOf(snapshot);
  const assigned = [...snapshot.assignments, ...snapshot.leaving].flatMap((assignment) => [
    ...appPortsOf(snapshot, assignment, serviceByUid),
    ...sidecarPortsOf(snapshot, assignment),
  ]);
  return [...assigned, ...closingPortsOf(snapshot, assigned), ...caddyPortsOf(snapshot)];
}

/**
 * Returns the rows for the ports of the machine at which an app itself listens: a process, or a container on the host
 * network. A port of a process is private if a sidecar serves it and no host port was chosen for it. `serviceByUid` has
 * the users that belong to a single service.
 */
function appPortsOf(
  snapshot: NodeSnapshot,
  assignment: Assignment,
  serviceByUid: ReadonlyMap<number, string>,
): NodePort[] {
  const { app, extra_ports: extra = [], run } = assignment;
  const isOnHost = run?.network === 'host';
  // The port of a process without ports was never checked, and may be that of another program.
  const isListeningProcess = app && listens(assignment) && appAbilitiesOf(assignment)?.usesMachineUsers;
  if (!isOnHost && !isListeningProcess) return [];

  const address = app?.addr ?? snapshot.appAddr;
  const started = startedUnitsOf(snapshot, assignment);
  const driver = driverOf(assignment);
  const mayHaveStarted = started.length > 0 || !driver || snapshot.engines[driver]?.known === false;
  const stateIfStopped = mayHaveStarted ? 'claimed' : 'new';
  const state = started.some((unit) => unit.state === 'running') ? 'running' : stateIfStopped;
  const uid = uidOf(snapshot, assignment);
  const program = isOnHost ? 'host_container' : 'process';
  const owner = { program, assignment, uid: uid !== undefined && serviceByUid.has(uid) ? uid : undefined } as const;
  if (isOnHost || !app)
    return hostPortsOf(assignment).map((port) => ({ address, port, owner, access: 'public', state }));

  const inUse = addressesInUse(snapshot, instanceKey(instanceName(assignment)));
  const mainPort = { host_port: run?.host_port, app_port: app.port };
  return [mainPort, ...extra].map(({ app_port: port, host_port: chosenHostPort }) => ({
    address,
    port,
    owner,
    // An operator who chose the port wants to reach it.
    access: chosenHostPort === undefined && needsMesh(snapshot, assignment) ? 'private' : 'public',
    state: inUse.includes(hostPort(address, port)) ? 'refused' : state,
  }));
}

/**
 * Returns the rows for the ports at which an app reaches its sidecar: the control port (its outbound proxy), and the
 * local ports of its `upstreams`. Empty if it has no sidecar, or the address of those ports is not known yet.
 */
function sidecarPortsOf(snapshot: NodeSnapshot, assignment: Assignment): NodePort[] {
  const { mesh, run, service } = assignment;
  const address = needsMesh(snapshot, assignment) ? localAddress(snapshot, service) : undefined;
  if (address === undefined) return [];
  const abilities = appAbilitiesOf(assignment);
  const control = controlAddress(snapshot, service);
  const file = snapshot.mesh.files.get(service);
  const upstreamPorts = (mesh.upstreams ?? []).map(({ bind }) => bind);
  const configured = localAddressesIn(file?.config);
  const inUse = addressesInUse(snapshot, meshKey(service));
  const stateOf = (port: number): NodePort['state'] => {
    // The rules for a port of the sidecar would silence the cluster's program there.
    if (snapshot.ownPorts?.has(port) && portNeededByCluster(snapshot, assignment) !== undefined) return 'refused';
    if (inUse.includes(hostPort(address, port))) return 'refused';
    // A file whose content is unknown may have any port.
    return (file && !file.config) || configured.includes(hostPort(address, port)) ? 'claimed' : 'new';
  };
  const accessOf = (port: number): NodePort['access'] => {
    // The `upstreams` of a container are ports of the machine if it has no bridge, or is on the host network.
    const lacksBridge = abilities?.hasOwnNetwork && !networkOf(snapshot, service);
    const usedByOthers =
      run?.network === 'host' && stateOf(port) === 'claimed' ? snapshot.mesh.served.get(service)?.taken : undefined;
    if (upstreamPorts.includes(port) && (lacksBridge || usedByOthers?.includes(hostPort(address, port))))
      return 'shared';
    // On a bridge, the rules for its gateway decide who connects.
    return abilities?.hasOwnNetwork ? 'public' : 'private';
  };
  // A container on the host network is known by its cgroup, and has no user.
  const uid = service === reservedService ? snapshot.firewall?.caddy.uid : uidOf(snapshot, assignment);
  const owner = {
    program: 'sidecar',
    assignment,
    uid,
    isUserUnknown: !abilities && service !== reservedService,
  } as const;
  const ports = control === undefined ? upstreamPorts : [portOf(control), ...upstreamPorts];
  return ports.map((port) => ({ address, port, owner, access: accessOf(port), state: stateOf(port) }));
}

/**
 * Returns rows for the private sidecar ports of the last written firewall rules that the `assigned` rows no longer
 * protect. They keep their rule as long as a sidecar may listen there: a configuration still has the port, or it is
 * unknown which configuration a sidecar has loaded.
 */
function closingPortsOf(snapshot: NodeSnapshot, assigned: readonly NodePort[]): NodePort[] {
  const { files, served } = snapshot.mesh;
  const protectedPorts = assigned.filter(
    ({ access, owner, state }) => owner.program === 'sidecar' && access !== 'public' && state !== 'refused',
  );
  const protectedAddresses = new Set(protectedPorts.map(addressOf));
  const unlisted = privateSidecarPortsOf(snapshot).filter((port) => !protectedAddresses.has(addressOf(port)));
  if (unlisted.length === 0) return [];

  const isLoadedConfigUnknown =
    [...files.values()].some(({ isIntact }) => !isIntact) ||
    [...served].some(([service, { configDigest }]) => configDigest !== files.get(service)?.digest);
  const configured = [...files.values()].flatMap(({ config }) => localAddressesIn(config));
  return unlisted
    .filter((port) => isLoadedConfigUnknown || configured.includes(addressOf(port)))
    .map(({ address, port }) => ({
      address,
      port,
      owner: { program: 'sidecar' },
      access: 'private',
      state: 'closing',
    }));
}

/** Returns the ports of sidecars that are private in the rules that this agent has written. */
export function privateSidecarPortsOf(snapshot: NodeSnapshot): Port[] {
  return writtenRulesOf(snapshot)?.ports.filter(({ isPrivate, listener }) => isPrivate && listener === 'sidecar') ?? [];
}

/**
 * Returns private rows for the admin API of an external Caddy, which asks for no password, and can add a route to any
 * port of the sidecar. Empty unless this is an ingress node, and the API is at `localhost` or an IP address.
 */
function caddyPortsOf({ assignments, firewall }: NodeSnapshot): NodePort[] {
  const { admin = '', uid } = firewall?.caddy ?? {};
  const [, host, port = '80'] = /^https?:\/\/(localhost|[0-9.]+|\[[0-9a-f:]+\])(?::([0-9]+))?$/i.exec(admin) ?? [];
  if (host === undefined || !assignments.some(({ service }) => service === reservedService)) return [];
  const addresses = host.toLowerCase() === 'localhost' ? ['127.0.0.1', '::1'] : [host.replace(/^\[|\]$/g, '')];
  return addresses.map((address) => ({
    address,
    port: Number(port),
    owner: { program: 'caddy', uid },
    access: 'private',
    state: 'claimed',
  }));
}

/**
 * Returns the ports that a sidecar or an app is about to take, each with the key of the actions that take it. The agent
 * checks whether another program listens there, for `portsInUse`. An app's public ports are left out: its start checks
 * those itself.
 */
export function newPortsOf(snapshot: NodeSnapshot): NewPort[] {
  const ports = portTableOf(snapshot).flatMap(({ access, address, owner: { assignment, program }, port, state }) => {
    if (state !== 'new' || !assignment) return [];
    if (program === 'sidecar') return [{ address, port, key: meshKey(assignment.service) }];
    return access === 'private' ? [{ address, port, key: instanceKey(instanceName(assignment)) }] : [];
  });
  return [...new Map(ports.map((port) => [`${port.key} ${addressOf(port)}`, port])).values()];
}

/**
 * Returns each `ADDRESS:PORT` that an instance or a sidecar needs, but at which another program listens. `key` is the
 * action key of that instance or sidecar.
 */
export function addressesInUse({ portsInUse = [] }: Pick<NodeSnapshot, 'portsInUse'>, key: string): string[] {
  return portsInUse.filter((port) => port.key === key).map(addressOf);
}

/** Returns the addresses of a service's sidecar at which another process listens. */
export function takenAddresses(
  snapshot: Pick<NodeSnapshot, 'portsInUse'> & { mesh: Pick<NodeSnapshot['mesh'], 'served'> },
  service: string,
): string[] {
  return [...(snapshot.mesh.served.get(service)?.taken ?? []), ...addressesInUse(snapshot, meshKey(service))];
}
