// Adds users' devices to the WireGuard mesh, and deletes them. No operation sees a private key.
import { advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { endpointAt, isInRange, wireguardRangeOf } from '#model/network/wireguard.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import type { Revocation } from '#model/access/revocation.ts';
import { assignAddress, hostsOfUrls, peersIn } from '#plan/network/wireguard/addresses.ts';

/** What a device needs for its configuration. */
export interface AddedDevice {
  name: string;
  address: string;
  /** CIDR of the mesh. */
  range: string;
  /** The node that the device dials, at `HOST:PORT`. */
  via: { node_id: string; public_key: string; endpoint: string };
  /** URLs of the dashboard in the mesh. */
  dashboards: string[];
  /** Addresses of the ingress nodes in the mesh. */
  ingress: string[];
}

/**
 * Adds a device to the WireGuard mesh. Throws `unsupported` without a mesh, `invalid_argument`, `already_exists`, and
 * `not_found` if no controller runs on a node.
 * @role operator, changes
 */
export async function addDevice(
  context: OpContext,
  { name, publicKey }: { name: string; publicKey: string },
): Promise<AddedDevice> {
  const range = wireguardRangeOf((await readValid(context, 'cluster', [])).record);
  if (range === undefined)
    throw new PhotonError(
      'unsupported',
      'this cluster has no WireGuard mesh in which its nodes have their addresses, and a device needs one',
      {
        next: advise`A cluster gets one from: ${commandFor('install', { network: 'wireguard' })}. To reach one service: ${commandFor('portForward', { service: 'SERVICE' })}`,
      },
    );
  const apis = (await readRecords(context, 'controller')).flatMap(({ api }) => api);
  const dashboards = apis.filter((api) => isInRange(range, hostsOfUrls([api]).join()));
  const ingress = (await readRecords(context, 'node')).flatMap(({ ip, roles }) =>
    roles?.includes('ingress') ? [ip] : [],
  );
  return retryOnConflict(async () => {
    const peers = peersIn(await listKind(context, 'peer'));
    if (peers.valid.some(({ record }) => record.type === 'device' && record.name === name))
      throw new PhotonError('already_exists', `the device ${name} exists already`, {
        next: advise`Choose another name, or first run: ${commandFor('deleteDevice', { name })}`,
      });
    const gateway = peers.valid.find(
      ({ record }) => record.type === 'node' && hostsOfUrls(dashboards).includes(record.address),
    )?.record;
    if (gateway?.endpoint === undefined)
      throw new PhotonError('not_found', 'no controller runs on a node of the mesh, and a device dials such a node', {
        next: 'Start photoncloud-controller, then run the command again',
      });
    const { record } = assignAddress(range, peers, {
      type: 'device',
      name,
      public_key: publicKey,
      via: gateway.address,
    });
    const write = {
      key: keyOf(context.clusterId, 'peer', record.address),
      value: encodeRecord(validated('peer', record)),
      expect: 0,
    };
    await commitAudited(context, { writes: [write] }, [
      { action: 'device_added', subject: `peer/${record.address}`, reason: name },
    ]);
    const gatewayInfo = {
      node_id: gateway.name,
      public_key: gateway.public_key,
      endpoint: endpointAt(gateway.endpoint),
    };
    return { name, address: record.address, range, via: gatewayInfo, dashboards, ingress };
  });
}

/**
 * Deletes a device from the WireGuard mesh. It keeps its access until `waitEnforced` confirms the revocation. Throws
 * `not_found`.
 * @role operator, changes
 */
export async function deleteDevice(
  context: OpContext,
  { name }: { name: string },
): Promise<{ name: string; address: string; revocation: Revocation }> {
  return retryOnConflict(async () => {
    const peers = peersIn(await listKind(context, 'peer')).valid;
    const found = peers.find(({ record }) => record.type === 'device' && record.name === name);
    if (!found)
      throw new PhotonError('not_found', `there is no device ${name}`, {
        next: advise`See: ${commandFor('listPeers')}. A node leaves the mesh with: ${commandFor('leaveNode', { node: 'NODE' })}`,
      });
    const { address } = found.record;
    // A write without a value deletes the record.
    const act = { action: 'device_deleted', subject: `peer/${address}`, reason: name };
    await commitAudited(context, { writes: [{ key: found.key, expect: found.modRevision }] }, [act]);
    // Only the node that the device dials has its key.
    const via = peers.find(({ record }) => record.address === found.record.via)?.record.name;
    return { name, address, revocation: { keys: [found.key], ...(via !== undefined && { nodes: [via] }) } };
  });
}
