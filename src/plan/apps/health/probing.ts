// Decides where an app is probed, and explains why its probe failed. Pure.
// Guarantees: an app is probed where its sidecar reaches it. Messages name only listeners that were found.
import { isLoopback } from '#model/core/address.ts';
import type { ResolvedHealth } from '#model/apps/defaults.ts';
import { abilitiesOf, driverOf } from '#model/core/drivers.ts';
import type { Assignment, DriverName } from '#model/core/generated.ts';
import { type AppEndpoint, appEndpoint, type ReachedApp } from '#plan/network/addresses/container-addresses.ts';
import { listens } from '#plan/core/node/local-instance.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';
import { dockerDns, type UnitSpec } from '#plan/core/unit.ts';
import type { Listener } from '#plan/network/tunnels/target.ts';

/** One probe over the network. */
export interface ProbeTarget extends AppEndpoint {
  type: 'http' | 'tcp' | 'grpc';
  path: string;
  /** For `http`: the highest status that passes. */
  maxStatus?: number;
  /** For `http`: further headers, with names in lower case. */
  headers?: Readonly<Record<string, string>>;
  timeoutMs: number;
  /** Process of the app; absent if it is unknown, or if another program started the app. */
  pid?: number;
  /** The app is an existing unit of systemd, which gets no variables from the agent. */
  isUnit?: true;
}

/** The health check of an app whose engine does not schedule checks itself. */
export interface CheckTarget {
  type: 'command';
  driver: DriverName;
  instance: string;
  command: readonly string[];
  timeoutMs: number;
}

/** The health check of a starting app, in a container beside it. */
export interface EarlyCheckTarget {
  type: 'beside';
  driver: DriverName;
  spec: UnitSpec;
  timeoutMs: number;
  /** Until the next one, if it fails. */
  pauseMs: number;
}

interface ProbedApp extends ReachedApp {
  assignment: ReachedApp['assignment'] & Pick<Assignment, 'protocol'>;
}

/**
 * Returns where the agent probes the app over the network; undefined if it has no address, or another kind of check.
 */
export function probeTargetOf(
  work: ProbedApp,
  { type, path, max_status: maxStatus, timeout_s }: ResolvedHealth,
): ProbeTarget | undefined {
  const app = appEndpoint(work);
  const container = work.unit.known ? work.unit.value : undefined;
  // The image has no check of its own.
  const probe = type === 'image' && container && !container.health ? 'tcp' : type;
  if (!app || !listens(work.assignment) || probe === 'none' || probe === 'command' || probe === 'image')
    return undefined;
  // The process of a guest's unit does not have the guest's sockets.
  const isGuest = work.assignment.run?.guest_address !== undefined;
  const pid = isGuest ? undefined : driverOf(work.assignment) && container?.pid;
  const isUnit = work.assignment.run?.unit !== undefined;
  return {
    type: probe,
    ...app,
    path,
    ...(maxStatus !== undefined && { maxStatus }),
    timeoutMs: timeout_s * 1000,
    ...(pid !== undefined && { pid }),
    ...(isUnit && { isUnit }),
  };
}

/** Returns the command that the agent itself runs as a health check; undefined if there is none. */
export function checkTargetOf(
  { assignment, unit }: Pick<ReachedApp, 'unit'> & { assignment: Pick<Assignment, 'instance_id' | 'managed' | 'run'> },
  { command, timeout_s }: ResolvedHealth,
): CheckTarget | undefined {
  const driver = driverOf(assignment);
  if (!command || !unit.known || !driver || abilitiesOf({ driver }).schedulesChecks) return undefined;
  return { type: 'command', driver, instance: assignment.instance_id, command, timeoutMs: timeout_s * 1000 };
}

/**
 * Returns why the app's listener is unreachable from outside its container; undefined if it is reachable, or if none
 * was found.
 */
export function misplacedListener(port: number, listeners: readonly Listener[]): string | undefined {
  const appListeners = listeners.filter(({ address }) => address !== dockerDns);
  const [first, ...more] = appListeners.filter((listener) => listener.port === port);
  if (first) {
    if ([first, ...more].some(({ address }) => !isLoopback(address))) return undefined;
    return `the app listens on ${hostPort(first.address, port)} in its container, which is unreachable from outside; have it listen on 0.0.0.0`;
  }
  const otherPorts = portsOf(appListeners);
  if (otherPorts.length === 0) return undefined;
  return `its container listens on port ${otherPorts.join(', ')}, not on ${port}; correct the service's ports, or have the app listen on ${port}`;
}

/**
 * Returns why a process does not listen where it is probed, or undefined. `listeners`: listeners of the process and its
 * descendants.
 */
export function misplacedProcess(
  { addr, isUnit, port }: Pick<ProbeTarget, 'addr' | 'isUnit' | 'port'>,
  listeners: readonly Listener[],
): string | undefined {
  const reachable = listeners.filter(({ address }) => [addr, '0.0.0.0', '::'].includes(address));
  if (listeners.length === 0 || reachable.some((listener) => listener.port === port)) return undefined;
  if (isUnit) {
    const actual = listeners
      .map((listener) => hostPort(listener.address, listener.port))
      .slice(0, 5)
      .join(', ');
    return `it listens on ${actual}, not on ${hostPort(addr, port)}; correct run.host_port, or the settings of the unit`;
  }
  const onOtherAddress = listeners.find((listener) => listener.port === port);
  if (onOtherAddress)
    return `it listens on ${hostPort(onOtherAddress.address, port)}, not on $HOST (${addr}); have it listen on $HOST`;
  const [actualPort, ...more] = portsOf(reachable);
  const remedy =
    actualPort !== undefined && more.length === 0
      ? `have it listen on $PORT, or set run.host_port: ${actualPort}`
      : 'have it listen on $PORT';
  return `it listens on ${portsOf(listeners).join(', ')}, not on $PORT (${port}); ${remedy}`;
}

/**
 * Returns why a container on the host network does not listen where it is probed, or undefined. `listeners`: listeners of
 * its processes.
 */
export function misplacedOnHost(
  { addr, port }: Pick<ProbeTarget, 'addr' | 'port'>,
  listeners: readonly Listener[],
): string | undefined {
  const onPort = listeners.filter((listener) => listener.port === port);
  const [first] = onPort;
  if (!first) return misplacedListener(port, listeners);
  if (onPort.some(({ address }) => [addr, '0.0.0.0', '::'].includes(address))) return undefined;
  return `it listens on ${hostPort(first.address, port)}, not on ${addr}; have it listen there, or on 0.0.0.0`;
}

/** Returns the ports at which callers reach a container with this address, the lowest first. */
export function reachablePorts(listeners: readonly Listener[], own: string): number[] {
  return portsOf(listeners.filter(({ address }) => [own, '0.0.0.0', '::'].includes(address)));
}

function portsOf(listeners: readonly Listener[]): number[] {
  return [...new Set(listeners.map((listener) => listener.port))].sort((a, b) => a - b);
}
