// What a registry's answers mean (OCI distribution API, Docker token authentication). Pure.
// Guarantees: any text may be passed. No redirect or token service leads from TLS to plain HTTP, or from plain HTTP to
// another host without TLS, except on loopback.
import { architectures } from '#model/install/installation.ts';
import { isLoopbackRegistry } from '#plan/images/registry-addresses.ts';
import { hubHost, type ImageReference } from '#plan/images/reference.ts';
import { overlaps, parseSubnet } from '#plan/core/subnet.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/** The manifests that engines run: lists for several platforms, and those of one. */
export const manifestTypes: readonly string[] = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.v2+json',
];

/** Accepts only `sha256:` with 64 lower-case hex digits. */
export function isDigest(text: unknown): text is string {
  return typeof text === 'string' && /^sha256:[0-9a-f]{64}$/.test(text);
}

/** Checks whether a reference is safe in a URL. Other names exist in no registry. */
export function isValidReference({ digest, path, tag }: ImageReference): boolean {
  if (digest !== undefined && !isDigest(digest)) return false;
  return path.split('/').every((part) => /^[a-z0-9][a-z0-9._-]*$/.test(part)) && /^\w[\w.-]{0,127}$/.test(tag);
}

/**
 * Checks whether an image may be private. Docker Hub answers 401 for a name that it does not have, and no official
 * image is private.
 */
export function mayBePrivate(host: string, path: string): boolean {
  return host !== hubHost || !path.startsWith('library/');
}

/** Returns the API of a registry; undefined if the host is invalid. `hasOwnCa`: it uses TLS on loopback too. */
export function addressOf(host: string, hasOwnCa: boolean): URL | undefined {
  if (!/^[a-zA-Z0-9.:[\]-]+$/.test(host)) return undefined;
  const scheme = isLoopbackRegistry(host) && !hasOwnCa ? 'http' : 'https';
  return URL.parse(`${scheme}://${host === hubHost ? `registry-1.${hubHost}` : host}/v2/`) ?? undefined;
}

/**
 * Checks whether `insecure-registries` in the text of Docker's daemon.json has the host. A subnet has only IPv4
 * addresses: DNS must not decide.
 */
export function isInsecure(host: string, daemonJson: string): boolean {
  const listed: unknown = parsedObject(daemonJson)?.['insecure-registries'];
  const own = parseSubnet(`${host.replace(/:\d+$/, '')}/32`);
  return (Array.isArray(listed) ? listed : []).map(String).some((entry) => {
    const subnet = parseSubnet(entry);
    return subnet ? own !== undefined && overlaps(subnet, own) : entry.replace(/^https?:\/\//, '') === host;
  });
}

/**
 * Returns where an answer leads, to a token service or by a redirect; undefined if the address is missing, invalid or
 * unsafe.
 */
export function nextAddress(from: URL, address: string | undefined): URL | undefined {
  const to = address === undefined ? null : URL.parse(address, from.href);
  const staysPlain =
    to?.protocol === 'http:' && from.protocol === 'http:' && (to.host === from.host || isLoopbackRegistry(to.host));
  const isSafe = to?.protocol === 'https:' || staysPlain;
  return to && isSafe ? to : undefined;
}

/**
 * Returns the query of the next page in a Link header, with its `?`. Host and path are left out: a list never leads
 * elsewhere.
 */
export function nextPageQuery(link: string | string[] | undefined): string | undefined {
  return /^<[^<>?]*(\?[^<>#\s]*)>\s*;\s*rel="?next\b/.exec(String(link))?.[1];
}

/** How a registry wants its callers to identify themselves. */
export type Challenge = { scheme: 'basic' } | { scheme: 'bearer'; realm: string; service: string | undefined };

/** Parses WWW-Authenticate; undefined if it offers neither Bearer nor Basic. */
export function challengeOf(header: string | undefined): Challenge | undefined {
  const [, fields] = /\bbearer\s(.*)/i.exec(header ?? '') ?? [];
  if (fields === undefined) return /\bbasic\b/i.test(header ?? '') ? { scheme: 'basic' } : undefined;
  const field = (name: string): string | undefined => new RegExp(`\\b${name}="([^"]*)"`, 'i').exec(fields)?.[1];
  return { scheme: 'bearer', realm: field('realm') ?? '', service: field('service') };
}

/** Returns the token in an answer of a token service; undefined if it has none that fits into a header. */
export function tokenIn(text: string): string | undefined {
  const { access_token: access, token = access } = parsedObject(text) ?? {};
  return typeof token === 'string' && /^[\x21-\x7e]+$/.test(token) ? token : undefined;
}

/** Parses a JSON object. Returns undefined for any other text. */
export function parsedObject(text: string): Record<string, unknown> | undefined {
  // The error message would quote the text, which may have a login.
  const value = unlessThrown((): unknown => JSON.parse(text));
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
}

/**
 * Returns the digest of the manifest for Linux in a list for several platforms, or of the configuration in the manifest
 * of one.
 */
export function nextDigest(manifest: string): { kind: 'manifests' | 'blobs'; digest: string } | undefined {
  const { config, manifests } = parsedObject(manifest) ?? {};
  const listed = (Array.isArray(manifests) ? manifests : []) as ({
    digest?: unknown;
    platform?: { os?: unknown } | null;
  } | null)[];
  const digest = listed.find((manifest) => manifest?.platform?.os === 'linux')?.digest;
  if (isDigest(digest)) return { kind: 'manifests', digest };
  const own = (config as { digest?: unknown } | null | undefined)?.digest;
  return isDigest(own) ? { kind: 'blobs', digest: own } : undefined;
}

/**
 * Returns the architectures for Linux in a list for several platforms, or in the configuration of one image; undefined
 * if one is unknown.
 */
export function architecturesIn(text: string): string[] | undefined {
  const { manifests, ...own } = parsedObject(text) ?? {};
  const listed = (Array.isArray(manifests) ? manifests : [{ platform: own }]) as ({
    platform?: Record<string, unknown> | null;
  } | null)[];
  // Attestations have the system `unknown`.
  const platforms = listed
    .map((manifest) => manifest?.platform ?? {})
    .filter(({ os }) => typeof os !== 'string' || os === '' || os === 'linux');
  const names = [...new Set(platforms.map(({ architecture: name }) => architectureAliases.get(name) ?? name))];
  const isValid = names.every(
    (name) => typeof name === 'string' && /^[a-z0-9_]{1,16}$/.test(name) && name !== 'unknown',
  );
  return isValid && names.length > 0 && names.length <= 32 ? (names as string[]).sort() : undefined;
}

/** Other spellings that engines accept. */
const architectureAliases = new Map<unknown, string>(
  Object.entries({ ...architectures, i386: '386', armhf: 'arm', armel: 'arm' }),
);

/** Returns the paths that an image declares with VOLUME, in its configuration or in Docker's description of it. */
export function volumesIn(configuration: string): string[] {
  const { Config, config = Config } = parsedObject(configuration) ?? {};
  return Object.keys((config as { Volumes?: object | null } | null | undefined)?.Volumes ?? {}).sort();
}

/** Returns the TCP ports that an image declares with EXPOSE in its configuration; at most 100. */
export function portsIn(configuration: string): number[] {
  const { config } = parsedObject(configuration) ?? {};
  const exposed = Object.keys((config as { ExposedPorts?: object | null } | null | undefined)?.ExposedPorts ?? {});
  return exposed.flatMap((port) => (/^\d{1,5}(\/tcp)?$/.test(port) ? Number.parseInt(port) : [])).slice(0, 100);
}
