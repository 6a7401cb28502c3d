// IP addresses, and services with their ports, as text. Without I/O.

const octet = '(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])';
const ipv4 = new RegExp(`^${octet}\\.${octet}\\.${octet}\\.${octet}$`);

function isIpv4(text: string): boolean {
  return ipv4.test(text);
}

/** Converts an IPv4 address to a number; NaN for any other text. */
export function numberOfAddress(text: string): number {
  const parts = ipv4.exec(text);
  return parts
    ? ((Number(parts[1]) * 256 + Number(parts[2])) * 256 + Number(parts[3])) * 256 + Number(parts[4])
    : Number.NaN;
}

export function addressOfNumber(number: number): string {
  return [24, 16, 8, 0].map((bits) => Math.floor(number / 2 ** bits) % 256).join('.');
}

/** Checks whether the text is an IPv6 address, perhaps with an IPv4 address at its end. */
function isIpv6(text: string): boolean {
  if (text.includes(':::') || text.split('::').length > 2) return false;
  const compressed = text.includes('::');
  const tail = text.slice(text.lastIndexOf(':') + 1);
  const dotted = tail.includes('.');
  if (dotted && !isIpv4(tail)) return false;
  const hex = dotted ? text.slice(0, text.lastIndexOf(':') + 1).replace(/([^:]):$/, '$1') : text;
  const groups = hex.split('::').flatMap((side) => (side === '' ? [] : side.split(':')));
  if (!groups.every((group) => /^[0-9a-fA-F]{1,4}$/.test(group))) return false;
  const count = groups.length + (dotted ? 2 : 0);
  return compressed ? count <= 7 : count === 8;
}

/** Checks whether the text is an IPv4 address in dotted decimal or an IPv6 address, without port or zone. */
export function isIp(text: string): boolean {
  return text.includes(':') ? isIpv6(text) : isIpv4(text);
}

/** Checks whether the text is an address as for `isIp`, with or without the length of a prefix. */
export function isIpRange(text: string): boolean {
  const [, address = '', bits = '0'] = /^([^/]*)(?:\/(0|[1-9][0-9]{0,2}))?$/.exec(text) ?? [];
  return isIp(address) && Number(bits) <= (address.includes(':') ? 128 : 32);
}

/** Returns the eight 16-bit groups of a valid IPv6 address. */
function groupsOf(ipv6: string): number[] {
  const numbersOf = (part: string): number[] =>
    part.includes('.')
      ? [Math.floor(numberOfAddress(part) / 65_536), numberOfAddress(part) % 65_536]
      : [Number.parseInt(part, 16)];
  const [head = [], tail = []] = ipv6
    .split('::')
    .map((side) => (side === '' ? [] : side.split(':').flatMap(numbersOf)));
  return [...head, ...Array<number>(8 - head.length - tail.length).fill(0), ...tail];
}

const hexOf = (groups: readonly number[]): string => groups.map((group) => group.toString(16)).join(':');

/**
 * Returns the canonical spelling of an address, for comparisons: dotted decimal for IPv4, even if it is mapped into
 * IPv6, and RFC 5952 for IPv6. Undefined if `isIp` refuses the text: programs disagree about what `0177.0.0.1`, `127.1`
 * and zones mean.
 */
export function normalizedIp(text: string): string | undefined {
  if (!isIpv6(text)) return isIpv4(text) ? text : undefined;
  const groups = groupsOf(text);
  const [high = 0, low = 0] = groups.slice(6);
  if (hexOf(groups.slice(0, 6)) === '0:0:0:0:0:ffff') return addressOfNumber(high * 65_536 + low);
  // For each group, the number of zero groups that begin there. The first longest run becomes `::`.
  const zerosFrom = groups.map((_, at) => [...groups.slice(at), 1].findIndex((group) => group !== 0));
  const longestRun = Math.max(...zerosFrom);
  const at = zerosFrom.indexOf(longestRun);
  return longestRun < 2 ? hexOf(groups) : `${hexOf(groups.slice(0, at))}::${hexOf(groups.slice(at + longestRun))}`;
}

/**
 * Only `unicast` means the same machine to every caller. A connection to `unspecified` reaches the caller's own
 * loopback.
 */
export type AddressKind = 'unicast' | 'loopback' | 'unspecified' | 'link_local' | 'multicast' | 'reserved' | 'invalid';

/**
 * Classifies an address in any spelling; `invalid` if `isIp` refuses the text. To allow an address, compare with
 * `unicast`.
 */
export function addressKindOf(text: string): AddressKind {
  const ip = normalizedIp(text);
  if (ip === undefined) return 'invalid';
  if (ip === '0.0.0.0' || ip === '::') return 'unspecified';
  if (ip === '::1' || ip.startsWith('127.')) return 'loopback';
  return ip.includes(':') ? kindOfIpv6(ip) : kindOfIpv4(ip);
}

function kindOfIpv4(ip: string): AddressKind {
  const first = Number.parseInt(ip);
  if (ip.startsWith('169.254.')) return 'link_local';
  if (first === 0 || first >= 240) return 'reserved';
  return first >= 224 ? 'multicast' : 'unicast';
}

function kindOfIpv6(ip: string): AddressKind {
  const [first = 0] = groupsOf(ip);
  if (first >= 0xff00) return 'multicast';
  if (first >= 0xfe80 && first < 0xfec0) return 'link_local';
  // 2000::/3 and fc00::/7. Some of the other networks are translated to IPv4 addresses, such as 64:ff9b::/96.
  return first >> 13 === 1 || first >> 9 === 0x7e ? 'unicast' : 'reserved';
}

/** Checks whether the address is the unspecified one, in any spelling: 0.0.0.0 or ::. */
export function isUnspecified(ip: string): boolean {
  return addressKindOf(ip) === 'unspecified';
}

/** Checks whether the address is a loopback address, in any spelling: 127.0.0.0/8 or ::1. */
export function isLoopback(ip: string): boolean {
  return addressKindOf(ip) === 'loopback';
}

/** Checks whether a host name, as in a URL, is this machine's loopback address. */
export function isLocalHost(host: string): boolean {
  return host === 'localhost' || isLoopback(host.replace(/^\[|\]$/g, ''));
}

/**
 * Returns the range that one sender controls: an IPv4 address, or the /64 network of an IPv6 address, all of which a
 * machine can use.
 */
export function senderOf(remote: string): string {
  const ip = normalizedIp(remote.replace(/%.*/, '')) ?? remote;
  return isIpv6(ip) ? `${hexOf(groupsOf(ip).slice(0, 4))}::/64` : ip;
}

/** What a caller reaches: a service at its main port, or at one of its extra ports. */
export interface CalledPort {
  service: string;
  /** The name of a subset, or the number of a slot: `db.standby`, `db.0`. */
  part?: string;
  /** Absent: the main port. */
  port?: number;
  /** Set for a UDP port: `dns:53/udp`. */
  udp?: boolean;
}

/** Formats a called port as a name, such as `back` or `back:9443`. */
export function calledName({ part, port, service, udp }: CalledPort): string {
  const host = part === undefined ? service : `${service}.${part}`;
  return port === undefined ? host : `${host}:${port}${udp ? '/udp' : ''}`;
}

/** Parses a name that `calledName` has formatted. */
export function parseCalledName(name: string): CalledPort {
  const at = name.indexOf(':');
  const host = at < 0 ? name : name.slice(0, at);
  const dot = host.indexOf('.');
  const called = dot < 0 ? { service: host } : { service: host.slice(0, dot), part: host.slice(dot + 1) };
  if (at < 0) return called;
  return { ...called, port: Number.parseInt(name.slice(at + 1)), ...(name.endsWith('/udp') && { udp: true }) };
}

/** Checks whether clients read the host of a route as an IPv4 address. */
export function isNumericHost(host: string): boolean {
  return /(^|\.)[0-9]+$/.test(host);
}

/**
 * The addresses outside the link-local networks at which clouds serve a machine's credentials: Alibaba, Azure and
 * Oracle; with IPv6, AWS, Google, Oracle, Akamai and Scaleway.
 */
export const metadataAddresses = {
  ipv4: ['100.100.100.200', '168.63.129.16', '192.0.0.192'],
  ipv6: ['fd00:ec2::254', 'fd00:ec2::23', 'fd20:ce::254', 'fd00:c1::a9fe:a9fe', 'fd00:a9fe:a9fe::1', 'fd00:42::42'],
};
