// Decides which local addresses a request for an image may reach. Pure.
// Guarantees: only the name itself opens a local port, never what DNS or a registry answers. Loopback without a port,
// as in `localhost/hello:1`, opens none.
import { addressKindOf, metadataAddresses, normalizedIp } from '#model/core/address.ts';

/** A TCP port of this machine, or of its link. */
export interface LocalPort {
  /** Normalized. Absent: every loopback address. */
  address?: string;
  port: number;
}

const isOwn = (ip: string): boolean => ['loopback', 'unspecified'].includes(addressKindOf(ip));

/**
 * Checks whether an IP address is loopback, unspecified, link-local, or that of a cloud's metadata. An invalid one
 * counts too.
 */
export function isLocalAddress(ip: string): boolean {
  const isMetadata = [...metadataAddresses.ipv4, ...metadataAddresses.ipv6].includes(normalizedIp(ip) ?? '');
  return isMetadata || !['unicast', 'reserved'].includes(addressKindOf(ip));
}

/** Returns the host of a URL, without the brackets around IPv6. */
export function hostNameOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '');
}

/**
 * Splits a registry, `HOST` or `HOST:PORT`. It parses a URL, which has one spelling for `127.1`, `0x7f000001` and the
 * like.
 */
function splitRegistry(registry: string): { name: string; port: number | undefined } {
  const url = URL.parse(`registry://${registry}`);
  const named = url && URL.parse(`http://${url.hostname}`);
  return { name: named ? hostNameOf(named).replace(/\.$/, '') : '', port: Number(url?.port) || undefined };
}

/** Checks whether a registry, `HOST` or `HOST:PORT`, is loopback in any spelling. No name is resolved. */
export function isLoopbackRegistry(registry: string): boolean {
  const { name } = splitRegistry(registry);
  return name === 'localhost' || name.endsWith('.localhost') || isOwn(name);
}

/** Returns the loopback port that a registry names; undefined if it is elsewhere, or names no port. */
export function loopbackPortOf(registry: string): number | undefined {
  return registry.includes(':') && isLoopbackRegistry(registry) ? splitRegistry(registry).port : undefined;
}

/** Returns the local ports that a request for an image may reach because the registry's name has them. */
export function localPortsOf(registry: string): LocalPort[] {
  const port = loopbackPortOf(registry);
  return port === undefined ? [] : [{ port }];
}

/** Checks whether a connection for an image may go to this IP address and port. */
export function mayConnect(open: readonly LocalPort[], ip: string, port: number): boolean {
  const isAt = ({ address }: LocalPort): boolean => (address === undefined ? isOwn(ip) : address === normalizedIp(ip));
  return !isLocalAddress(ip) || open.some((candidate) => candidate.port === port && isAt(candidate));
}
