// Names and numbers of the WireGuard mesh (docs/adr/0026-a-node-has-its-address-in-the-mesh.md). Without I/O.
import type { ClusterMeta } from '#model/core/generated.ts';
import { isInServiceRange, parseServiceRange } from './service-range.ts';

export const wireguardInterface = 'photoncloud0';
/** UDP. The owner of a machine may use WireGuard's usual 51820. */
export const wireguardPort = 51_830;
/** Fits into PPPoE, DS-Lite and the networks of clouds, also over IPv6. */
export const wireguardMtu = 1380;
/** Keeps the mapping of a NAT open. */
export const keepaliveS = 25;
export const defaultWireguardRange = '10.212.0.0/16';

/** Returns the range of the WireGuard mesh in which the nodes have their addresses; undefined if they use their own. */
export function wireguardRangeOf(
  meta: Pick<ClusterMeta, 'network' | 'wireguard_range'> | undefined,
): string | undefined {
  return meta?.network === 'wireguard' ? (meta.wireguard_range ?? defaultWireguardRange) : undefined;
}

type MeshSettings = Pick<ClusterMeta, 'container_network' | 'network' | 'wireguard_range'>;

/**
 * Returns the range of a WireGuard mesh that carries only the calls between containers, and users' devices; undefined
 * if the cluster has no such mesh.
 */
export function containerMeshOf(meta: MeshSettings | undefined): string | undefined {
  return meta?.container_network === 'wireguard' && meta.network !== 'wireguard'
    ? (meta.wireguard_range ?? defaultWireguardRange)
    : undefined;
}

/**
 * Returns the range of the cluster's WireGuard mesh of either kind; undefined if it routes no containers between its
 * nodes.
 */
export const anyMeshOf = (meta: MeshSettings | undefined): string | undefined =>
  wireguardRangeOf(meta) ?? containerMeshOf(meta);

export function isInRange(range: string, address: string): boolean {
  const parsed = parseServiceRange(range);
  return parsed !== undefined && isInServiceRange(parsed, address);
}

/** Checks whether the text is a key in the one spelling that `wg` prints. */
export const isWireguardKey = (text: unknown): text is string =>
  typeof text === 'string' && /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/.test(text);

/** Returns the WireGuard endpoint at an address, as `HOST:PORT`. */
export const endpointAt = (ip: string): string => `${ip.includes(':') ? `[${ip}]` : ip}:${wireguardPort}`;
