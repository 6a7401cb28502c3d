// X.509 extensions: identifiers, writing and reading (RFC 5280 §4.2).
// Guarantees: duplicate and unreadable extensions are errors.
import { isIP } from 'node:net';
import * as der from './der.ts';
import type { Asn1 } from './der.ts';

export const oids = {
  ecPublicKey: '1.2.840.10045.2.1',
  p256: '1.2.840.10045.3.1.7',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  extensionRequest: '1.2.840.113549.1.9.14',
  commonName: '2.5.4.3',
  organization: '2.5.4.10',
  organizationalUnit: '2.5.4.11',
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  nameConstraints: '2.5.29.30',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
} as const;

export const keyUsageBits = { digitalSignature: 0, keyCertSign: 5, crlSign: 6 } as const;

/** Tags of GeneralName. */
const generalNames = { dns: 2, directory: 4, uri: 6, ip: 7 } as const;

/** `value`: the DER inside its OCTET STRING, for the `read…` functions. */
export interface Extension {
  critical: boolean;
  value: Buffer;
}

/** The names of a certificate by type; IP addresses as text. */
export interface SubjectAltNames {
  uris: string[];
  dns: string[];
  ips: string[];
  /** Number of names of other types. */
  others: number;
}

// ---------------------------------------------------------------- writing

/** Builds an extension. `id`: its object identifier in dotted form. */
export function extension(id: string, critical: boolean, value: Asn1): Asn1 {
  return der.sequence(der.oid(id), critical ? der.isTrue() : undefined, der.octetString(der.encodeDer(value)));
}

/**
 * Returns the critical extension basicConstraints. `authority` is undefined for a leaf; its `pathLength` is the number
 * of CAs allowed below.
 */
export function basicConstraints(authority: { pathLength: number } | undefined): Asn1 {
  const value = authority
    ? der.sequence(der.isTrue(), der.integer(Buffer.from([authority.pathLength])))
    : der.sequence();
  return extension(oids.basicConstraints, true, value);
}

/** Returns the critical extension keyUsage. Needs at least one name. */
export function keyUsage(...names: (keyof typeof keyUsageBits)[]): Asn1 {
  const bits = names.map((name) => keyUsageBits[name]);
  const byte = bits.reduce<number>((all, bit) => all | (0x80 >> bit), 0);
  return extension(oids.keyUsage, true, der.bitString(Buffer.from([byte]), 7 - Math.max(...bits)));
}

/** Returns the extension extendedKeyUsage, which is not critical. */
export function extendedKeyUsage(...purposes: ('serverAuth' | 'clientAuth')[]): Asn1 {
  return extension(oids.extendedKeyUsage, false, der.sequence(...purposes.map((p) => der.oid(oids[p]))));
}

/** Returns the extension that identifies the certificate's own key. It is not critical. */
export function subjectKeyId(id: Uint8Array): Asn1 {
  return extension(oids.subjectKeyId, false, der.octetString(id));
}

/** Returns the extension with the subject key id of the issuer. It is not critical. */
export function authorityKeyId(id: Uint8Array): Asn1 {
  return extension(oids.authorityKeyId, false, der.sequence(der.implicit(0, id)));
}

/** Returns the extension subjectAltName, which is not critical. URIs and DNS names must be ASCII. */
export function subjectAltName(names: {
  uris?: readonly string[];
  dns?: readonly string[];
  ips?: readonly string[];
}): Asn1 {
  const encoded = [
    ...(names.uris ?? []).map((uri) => der.implicit(generalNames.uri, Buffer.from(uri, 'latin1'))),
    ...(names.dns ?? []).map((dns) => der.implicit(generalNames.dns, Buffer.from(dns, 'latin1'))),
    ...(names.ips ?? []).map((ip) => der.implicit(generalNames.ip, ipBytes(ip))),
  ];
  return extension(oids.subjectAltName, false, der.sequence(...encoded));
}

/** Returns a name, from the object identifiers of its attributes and their values. */
export function distinguishedName(...attributes: [id: string, value: string][]): Asn1 {
  return der.sequence(...attributes.map(([id, value]) => der.setOf(der.sequence(der.oid(id), der.utf8String(value)))));
}

/** The common name, and the whole subject, of each certificate for a route. */
export const routeName = 'PhotonCloud route';

/** The value of nameConstraints that excludes the certificates of routes. */
export const withoutRoutes = der.sequence(
  der.explicit(1, der.sequence(der.explicit(generalNames.directory, distinguishedName([oids.commonName, routeName])))),
);

// ---------------------------------------------------------------- reading

/** Returns the extensions by object identifier. `node` is the SEQUENCE OF Extension. */
export function readExtensions(node: Asn1 | undefined): Map<string, Extension> {
  const found = new Map<string, Extension>();
  for (const element of der.elementsOf(node, der.tags.sequence, 'the list of extensions')) {
    const parts = der.elementsOf(element, der.tags.sequence, 'an extension');
    const id = der.oidOf(parts[0], 'the id of an extension');
    if (parts.length < 2 || parts.length > 3)
      throw der.malformed(`the extension ${id} does not consist of an id, a flag and a value`);
    const critical = parts.length === 3 ? der.trueOf(parts[1], `the flag critical of the extension ${id}`) : false;
    if (found.has(id)) throw der.malformed(`duplicate extension ${id}`);
    found.set(id, {
      critical,
      value: der.bytesOf(parts.at(-1), der.tags.octetString, `the value of the extension ${id}`),
    });
  }
  return found;
}

/**
 * Parses the extension basicConstraints. `pathLength` is undefined if it is unlimited, and for a leaf. Throws
 * `certificate_invalid`.
 */
export function readBasicConstraints(value: Uint8Array): { authority: boolean; pathLength: number | undefined } {
  const parts = der.elementsOf(der.parseDer(value), der.tags.sequence, 'basicConstraints');
  if (parts.length === 0) return { authority: false, pathLength: undefined };
  if (parts.length > 2) throw der.malformed('basicConstraints has more than two parts');
  der.trueOf(parts[0], 'CA of basicConstraints');
  return {
    authority: true,
    pathLength: parts.length === 2 ? der.smallIntegerOf(parts[1], 'the path length') : undefined,
  };
}

/** Returns the numbers of the set bits. */
export function readKeyUsage(value: Uint8Array): Set<number> {
  return der.bitsOf(der.parseDer(value), 'keyUsage');
}

/** Returns the purposes as object identifiers. Throws `certificate_invalid`. */
export function readExtendedKeyUsage(value: Uint8Array): Set<string> {
  const purposes = der.elementsOf(der.parseDer(value), der.tags.sequence, 'extendedKeyUsage');
  return new Set(purposes.map((purpose) => der.oidOf(purpose, 'a purpose of extendedKeyUsage')));
}

/** Parses the extension subjectAltName. Throws `certificate_invalid`, also for a name that is not ASCII. */
export function readSubjectAltNames(value: Uint8Array): SubjectAltNames {
  const names: SubjectAltNames = { uris: [], dns: [], ips: [], others: 0 };
  for (const name of der.elementsOf(der.parseDer(value), der.tags.sequence, 'subjectAltName')) {
    if (der.isContext(name, generalNames.uri)) names.uris.push(asciiOf(name, 'a URI of subjectAltName'));
    else if (der.isContext(name, generalNames.dns)) names.dns.push(asciiOf(name, 'a DNS name of subjectAltName'));
    else if (der.isContext(name, generalNames.ip))
      names.ips.push(ipText(der.contentOf(name, 'an address of subjectAltName')));
    else names.others++;
  }
  return names;
}

/** Parses the extension subjectKeyIdentifier. Throws `certificate_invalid`. */
export function readSubjectKeyId(value: Uint8Array): Buffer {
  return der.bytesOf(der.parseDer(value), der.tags.octetString, 'subjectKeyIdentifier');
}

/**
 * Returns the key id in the extension authorityKeyIdentifier, or undefined if it has none. Throws
 * `certificate_invalid`.
 */
export function readAuthorityKeyId(value: Uint8Array): Buffer | undefined {
  const first = der.elementsOf(der.parseDer(value), der.tags.sequence, 'authorityKeyIdentifier')[0];
  return der.isContext(first, 0) ? der.contentOf(first, 'the key id of authorityKeyIdentifier') : undefined;
}

/**
 * Checks a host name or an address against the value of nameConstraints, if there is one (RFC 5280 §4.2.1.10). Throws
 * `certificate_invalid`.
 */
export function permitsName(value: Uint8Array | undefined, name: string): boolean {
  const address = isIP(name) === 0 ? undefined : ipBytes(name);
  const { excluded, permitted } = subtreesOf(value, address ? 'ip' : 'dns');
  const covers = (base: Buffer): boolean =>
    address ? isInNetwork(address, base) : isInDomain(name, base.toString('latin1'));
  // OpenSSL lets a wildcard pass for an excluded name.
  const excludes = (base: Buffer): boolean => covers(base) || matchesHost(name, base.toString('latin1'));
  return (permitted.length === 0 || permitted.some(covers)) && !excluded.some(excludes);
}

/** Returns the permitted and the excluded names of one type in the value of the extension `nameConstraints`. */
export function subtreesOf(
  value: Uint8Array | undefined,
  type: 'dns' | 'ip',
): Record<'excluded' | 'permitted', Buffer[]> {
  const what = 'nameConstraints';
  const lists = value ? der.elementsOf(der.parseDer(value), der.tags.sequence, what) : [];
  // Tag 0 has the permitted subtrees, and tag 1 the excluded ones.
  const [permitted = [], excluded = []] = [0, 1].map((tag) =>
    lists
      .flatMap((list) => (der.isContext(list, tag) ? der.contextElementsOf(list, tag, what) : []))
      .map((subtree) => der.elementsOf(subtree, der.tags.sequence, what)[0])
      .flatMap((base) => (der.isContext(base, generalNames[type]) ? [der.contentOf(base, what)] : [])),
  );
  return { permitted, excluded };
}

/** Checks whether clients accept a certificate for `name`, which may be a wildcard, from this host. */
export function matchesHost(name: string, host: string): boolean {
  const plain = host.toLowerCase().replace(/\.$/, '');
  return name === plain || name === plain.replace(/^[^.]+/, '*');
}

/** Checks whether an address is in a network, whose bytes are an address and then its mask. */
function isInNetwork(address: Buffer, network: Buffer): boolean {
  const { length } = address;
  return (
    network.length === 2 * length &&
    address.every((byte, at) => ((byte ^ network.readUInt8(at)) & network.readUInt8(length + at)) === 0)
  );
}

/** Checks whether a host is a domain, or is below it. A leading dot leaves out the domain itself. */
function isInDomain(host: string, domain: string): boolean {
  const suffix = domain === '' || domain.startsWith('.') ? domain : `.${domain}`;
  return (domain.startsWith('.') ? host : `.${host}`).toLowerCase().endsWith(suffix.toLowerCase());
}

function asciiOf(node: Asn1, what: string): string {
  const bytes = der.contentOf(node, what);
  if (bytes.some((byte) => byte < 0x20 || byte > 0x7e)) throw der.malformed(`${what} is not printable ASCII`);
  return bytes.toString('latin1');
}

/** Encodes an IPv4 or IPv6 address as its 4 or 16 bytes. */
function ipBytes(ip: string): Buffer {
  if (isIP(ip) === 4) return Buffer.from(ip.split('.').map(Number));
  if (isIP(ip) !== 6 || ip.includes('%')) throw der.malformed(`${JSON.stringify(ip)} is not an address`);
  // An IPv6 address may end with a dotted IPv4 address, which makes two groups.
  const dotted = /^(.*:)(\d+)\.(\d+)\.(\d+)\.(\d+)$/.exec(ip);
  const hex = (high: string | undefined, low: string | undefined) => ((Number(high) << 8) | Number(low)).toString(16);
  const plain = dotted ? `${dotted[1]}${hex(dotted[2], dotted[3])}:${hex(dotted[4], dotted[5])}` : ip;
  const [head = '', tail] = plain.split('::');
  const groups = (part: string | undefined) => (part ? part.split(':').map((group) => Number.parseInt(group, 16)) : []);
  const left = groups(head);
  const right = groups(tail);
  const all = [...left, ...Array.from({ length: 8 - left.length - right.length }, () => 0), ...right];
  return Buffer.from(all.flatMap((group) => [group >> 8, group & 0xff]));
}

function ipText(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join('.');
  if (bytes.length !== 16) throw der.malformed('an address of subjectAltName is neither IPv4 nor IPv6');
  return Array.from({ length: 8 }, (_, at) => bytes.readUInt16BE(at * 2).toString(16)).join(':');
}
