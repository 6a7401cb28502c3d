// Finds the called service of a request on the control port.
// Guarantees: accepts only names of this cluster: `creditservice`, `creditservice.mesh`,
// `creditservice.{cluster}.mesh`. The names of the caller's stack have precedence. An underscore is like a hyphen,
// because services of compose files may be called `my_db`.
import { isIP } from 'node:net';
import { serviceHeader } from '#mesh-agent/http1/reserved-headers.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { StackNames } from '#mesh-agent/names/address-table.ts';
import { type HostScope, serviceOfHost } from '#mesh-agent/names/host-names.ts';
import type { CalledPort } from '#model/core/address.ts';

export interface Destination extends CalledPort {
  /** In origin form. */
  path: string;
  /** Host field to send. */
  host: string;
}

export interface Addressed {
  /** The request target: a path or a whole URL. */
  target: string;
  fields: { get(name: string): string | undefined };
}

/**
 * Returns the service, port, host and path that a request is for. The service comes from `serviceHeader`, or else from
 * the host of an absolute URL, or else from Host. Throws CallFailure bad_request or unknown_service.
 */
export function destinationOf({ target, fields }: Addressed, scope: HostScope): Destination {
  const serviceInHeader = fields.get(serviceHeader);
  const absolute = target.startsWith('/') || target === '*' ? undefined : parseAbsolute(target);
  const host = absolute?.host ?? fields.get('host') ?? '';
  const path = absolute?.path ?? target;
  // A URL without a port has port 80, which may be an extra one.
  const defaultPort = absolute && !/:[0-9]+$/.test(host) ? 80 : undefined;
  const key = `${scope.clusterId} ${serviceInHeader ?? ''} ${host} ${defaultPort ?? ''}`;
  const cache = resolved.get(scope.own) ?? new Map<string, Resolved>();
  const destination = cache.get(key) ?? resolve(serviceInHeader, host, scope, defaultPort);
  if (cache.size < maxResolved && key.length <= maxResolvedLength) resolved.set(scope.own, cache.set(key, destination));
  return { ...destination, path };
}

type Resolved = Omit<Destination, 'path'>;

/** Recent results, as apps call the same few services. */
const resolved = new WeakMap<StackNames, Map<string, Resolved>>();
const maxResolved = 1024;
const maxResolvedLength = 256;

/** Returns the service, the port and the host of a request, from the header that names a service or else from Host. */
function resolve(
  serviceInHeader: string | undefined,
  host: string,
  scope: HostScope,
  usualPort: number | undefined,
): Resolved {
  const service = serviceOfHost(serviceInHeader ?? hostnameOf(host), scope);
  if (service === undefined) {
    const invalidName = serviceInHeader ?? (hostnameOf(host) || 'no host');
    throw new CallFailure(
      'unknown_service',
      `${JSON.stringify(invalidName)} is not a service name; expected a name such as creditservice or creditservice.mesh`,
    );
  }
  // The address of the control port itself means nothing to the called app.
  const isControlPortAddress = host === '' || isIP(hostnameOf(host)) > 0 || hostnameOf(host) === 'localhost';
  // The port in Host counts only if Host names the same service: with the header, Host may have any name.
  const port = serviceOfHost(hostnameOf(host), scope) === service ? (portIn(host) ?? usualPort) : undefined;
  return { service, ...(port !== undefined && { port }), host: isControlPortAddress ? service : host };
}

function parseAbsolute(target: string): { host: string; path: string } {
  const found = /^http:\/\/([^/?#@\s]+)([/?][^#\s]*)?$/i.exec(target);
  if (!found?.[1])
    throw new CallFailure(
      'bad_request',
      'the request target must be a path, or an http:// URL without user information',
    );
  const rest = found[2] ?? '/';
  return { host: found[1], path: rest.startsWith('?') ? `/${rest}` : rest };
}

/** Returns a host without port and brackets. */
export function hostnameOf(host: string): string {
  return host.replace(/:[0-9]*$/, '').replace(/^\[|\]$/g, '');
}

function portIn(host: string): number | undefined {
  const digits = /:([1-9][0-9]{0,4})$/.exec(host)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Parses the target of `CONNECT name:port`. Throws CallFailure. */
export function connectTarget(authority: string, scope: HostScope): CalledPort {
  const found = /^([^:\s]+):([0-9]{1,5})$/.exec(authority);
  const service = found?.[1] === undefined ? undefined : serviceOfHost(found[1], scope);
  if (!found) throw new CallFailure('bad_request', 'CONNECT needs name:port, such as creditservice:80');
  if (service === undefined)
    throw new CallFailure('unknown_service', `${JSON.stringify(found[1])} is not a service name`);
  return { service, port: Number(found[2]) };
}
