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
 * Returns the address that a tunnel connects to; undefined if the instance does not have the port. `port`: undefined
 * for the main port. `listeners`: of the app's process.
 */
export function tunnelTarget(
  work: ReachedApp,
  port: number | undefined,
  listeners: () => readonly Listener[],
): TunnelTarget | undefined {
  const app = appEndpoint(work);
  if (!app) return undefined;
  const { addr: host, container } = app;
  const isMain = port === undefined || port === work.assignment.app?.container_port;
  // Nothing keeps other programs from the port of an app that does not listen.
  if (isMain && (container === 'own' || listens(work.assignment))) return { host, port: app.port };
  if (port === undefined) return undefined;
  const extra = work.assignment.extra_ports?.find((candidate) => candidate.port === port);
  if (extra && listens(work.assignment)) return { host, port: extraEndpoint(app, extra).port };
  if (container !== undefined && container !== 'host') return container === 'own' ? { host, port } : undefined;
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
 * Chooses an instance that is not yet `tried` for this connection: first the one that worked last, and failed ones
 * last.
 */
export function chooseInstance<C extends Candidate>(
  candidates: readonly C[],
  { failed, worked }: ConnectionHistory,
  tried: ReadonlySet<string>,
): C | undefined {
  const rank = ({ instance_id: id }: C): number => (failed.has(id) ? 2 : id === worked ? 0 : 1);
  return candidates
    .filter(({ instance_id: id }) => !tried.has(id))
    .sort((candidate, other) => rank(candidate) - rank(other))[0];
}
