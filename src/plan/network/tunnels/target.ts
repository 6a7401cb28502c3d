// Chooses the instance for a new connection of a user's tunnel, and finds where the tunnel reaches its app. Pure.
// Guarantees: the address belongs to the instance. On loopback, so does the port.
import { appEndpoint, extraEndpoint, type ReachedApp } from '#plan/network/addresses/container-addresses.ts';
import { listens } from '#plan/core/node/local-instance.ts';
import type { ServiceInstance } from '#model/core/generated.ts';

/** The address that the agent connects to. */
export interface TunnelTarget {
  host: string;
  port: number;
}

const wildcards: readonly string[] = ['0.0.0.0', '::'];

/**
 * Returns the address to which a user's tunnel connects for a `port` of an instance; undefined if the instance does not
 * have that port. Without `port`, the main port is meant. An undeclared port is allowed at a container's own address.
 * For a process or a container on the host network, it must be among `listeners`, the sockets of the app's process, so
 * that no other program of the machine is reached.
 */
export function tunnelTarget(
  instance: ReachedApp,
  port: number | undefined,
  listeners: () => readonly Listener[],
): TunnelTarget | undefined {
  const app = appEndpoint(instance);
  if (!app) return undefined;
  const { addr: host, container } = app;
  const isMain = port === undefined || port === instance.assignment.app?.container_port;
  // Nothing keeps other programs from the port of an app that does not listen.
  if (isMain && (container === 'own' || listens(instance.assignment))) return { host, port: app.port };
  if (port === undefined) return undefined;
  const extra = instance.assignment.extra_ports?.find((candidate) => candidate.port === port);
  if (extra && listens(instance.assignment)) return { host, port: extraEndpoint(app, extra).port };
  if (container === 'own') return { host, port };
  if (container === 'published') return undefined;

  const found = listeners().find((listener) => listener.port === port);
  return found && { host: wildcards.includes(found.address) ? host : found.address, port };
}

/** A socket at which an app listens. */
export interface Listener {
  address: string;
  port: number;
}

/** Ids of instances, by how earlier connections ended. */
export interface ConnectionHistory {
  /** The last one that worked. */
  worked?: string;
  failed: ReadonlySet<string>;
}

export type Candidate = Pick<ServiceInstance, 'instance_id' | 'state' | 'desired'>;

/** Checks whether an instance may get a new connection: not during a drain, which would close it soon. */
export function isReady({ desired = 'running', state }: Candidate): boolean {
  return state === 'ready' && desired === 'running';
}

/**
 * Chooses an instance that is not yet `tried` for this connection; undefined if none is left. Prefers the one that
 * worked last, and takes those that failed earlier connections only as the last choice.
 */
export function chooseInstance<C extends Candidate>(
  candidates: readonly C[],
  { failed, worked }: ConnectionHistory,
  tried: ReadonlySet<string>,
): C | undefined {
  const rank = ({ instance_id: id }: C): number => {
    if (failed.has(id)) return 2;
    return id === worked ? 0 : 1;
  };
  return candidates
    .filter(({ instance_id: id }) => !tried.has(id))
    .sort((candidate, other) => rank(candidate) - rank(other))[0];
}
