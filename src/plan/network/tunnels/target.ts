// Finds where a person's tunnel reaches an app. Pure.
// Guarantees: the address belongs to the instance. On loopback, so does the port.
import { appEndpoint, extraEndpoint, type ReachedApp } from '#plan/network/addresses/container-addresses.ts';
import { listens } from '#plan/core/node/local-instance.ts';

/** The address that the agent connects to. */
export interface TunnelTarget {
  host: string;
  port: number;
}

const wildcards: readonly string[] = ['0.0.0.0', '::'];

/**
 * Returns the address that a tunnel connects to; undefined if the instance does not have the port. `port`: undefined for the main port.
 * `listeners`: of the app's process.
 */
export function tunnelTarget(work: ReachedApp, port: number | undefined, listeners: () => readonly Listener[]): TunnelTarget | undefined {
  const app = appEndpoint(work);
  if (!app) return undefined;
  const { addr: host, container } = app;
  const isMain = port === undefined || port === work.assignment.app?.container_port;
  // Nothing keeps other programs from the port of an app that does not listen.
  if (isMain && (container === 'own' || listens(work.assignment))) return { host, port: app.port };
  if (port === undefined) return undefined;
  const extra = work.assignment.extra_ports?.find((one) => one.port === port);
  if (extra && listens(work.assignment)) return { host, port: extraEndpoint(app, extra).port };
  if (container !== undefined && container !== 'host') return container === 'own' ? { host, port } : undefined;
  const found = listeners().find((one) => one.port === port);
  return found && { host: wildcards.includes(found.address) ? host : found.address, port };
}

/** A socket at which an app listens. */
export interface Listener {
  address: string;
  port: number;
}
