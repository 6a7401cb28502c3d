// Adds users' devices to the WireGuard mesh, and deletes them. No operation sees a private key.
import { advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Peer, User } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { anyMeshOf, endpointAt, wireguardRangeOf } from '#model/network/wireguard.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { listKind, readEntries, readRecords } from '#ops/store/read.ts';
import type { Revocation } from '#model/access/revocation.ts';
import { oldestFormat } from '#model/store/format.ts';
import type { Entry } from '#model/store/entry.ts';
import { assignAddress, peersIn } from '#plan/network/wireguard/addresses.ts';
import { apiPortsAt } from '#plan/network/wireguard/device-ports.ts';
import { ownedBy } from '#plan/network/wireguard/device-owners.ts';

/** An agent of an older format admits no device to a mesh that was turned on later. */
const firstFormatWithLaterDevices = 4;

/** What a device needs for its configuration. */
export interface AddedDevice {
  name: string;
  address: string;
  /** It ends with the login of this user. Absent: it stays until it is deleted. */
  owner?: string;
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
 * Adds a device to the WireGuard mesh. It belongs to `user`; by default to the caller, if that is an invited user. Throws
 * `unsupported` without a mesh that admits devices, `invalid_argument`, `already_exists`, and `not_found` if no
 * controller runs on a node.
 * @role operator, changes
 */
export async function addDevice(
  context: OpContext,
  { name, publicKey, user }: { name: string; publicKey: string; user?: string | undefined },
): Promise<AddedDevice> {
  const { record: meta } = await readValid(context, 'cluster', []);
  const range = anyMeshOf(meta);
  if (range === undefined)
    throw new PhotonError('unsupported', 'could not add the device: the cluster has no WireGuard mesh yet', {
      next: advise`Install the package wireguard-tools on each machine, then run: ${commandFor('enableNetwork')}`,
    });
  refuseOlderAgents(meta);

  const apis = (await readRecords(context, 'controller')).flatMap(({ api }) => api);
  const ingressNodes = (await readRecords(context, 'node')).flatMap(({ node_id: id, roles }) =>
    roles?.includes('ingress') ? [id] : [],
  );
  return retryOnConflict(async () => {
    const peers = peersIn(await listKind(context, 'peer'));
    if (peers.valid.some(({ record }) => record.type === 'device' && record.name === name))
      throw new PhotonError(
        'already_exists',
        `the device ${name} exists already, and the cluster has no copy of its private key`,
        {
          next: advise`Choose another name. For a new key, delete the device with ${commandFor('deleteDevice', { name })}, and add it again`,
        },
      );

    const nodePeers = peers.valid.flatMap(({ record }) => (record.type === 'node' ? [record] : []));
    const ingress = nodePeers.filter((peer) => ingressNodes.includes(peer.name)).map(({ address }) => address);
    const dashboards = nodePeers.flatMap((peer) => dashboardsAt(peer, meta, apis));
    const gateway = nodePeers.find((peer) => dashboardsAt(peer, meta, apis).length > 0);
    if (gateway?.endpoint === undefined)
      throw new PhotonError('not_found', 'no controller runs on a node of the mesh, and a device dials such a node', {
        next: advise`Start photoncloud-controller, or see why its node is not in the mesh: ${commandFor('listProblems')}`,
      });
    const owner = await findOwner(context, user);
    const { record } = assignAddress(range, peers, {
      type: 'device',
      name,
      public_key: publicKey,
      via: gateway.address,
      ...(owner && ownedBy(owner.record)),
    });
    const write = {
      key: keyOf(context.clusterId, 'peer', record.address),
      value: encodeRecord(validated('peer', record)),
      expect: 0,
    };
    const guards = owner ? [{ key: owner.key, modRevision: owner.modRevision }] : [];
    const reason = owner ? `${name} of ${owner.record.name}` : name;
    await commitAudited(context, { writes: [write], guards }, [
      { action: 'device_added', subject: `peer/${record.address}`, reason },
    ]);
    const gatewayInfo = {
      node_id: gateway.name,
      public_key: gateway.public_key,
      endpoint: endpointAt(gateway.endpoint),
    };
    const added = { name, address: record.address, range, via: gatewayInfo, dashboards, ingress };
    return { ...added, ...(owner && { owner: owner.record.name }) };
  });
}

/** Throws `unsupported` if the mesh was turned on later, and the upgrade of the cluster is not finished. */
function refuseOlderAgents(meta: ClusterMeta): void {
  if (wireguardRangeOf(meta) !== undefined || (meta.format ?? oldestFormat) >= firstFormatWithLaterDevices) return;
  throw new PhotonError(
    'unsupported',
    'could not add the device: this mesh admits none until the upgrade is finished',
    {
      next: advise`To finish it: ${commandFor('finishUpgrade')}`,
    },
  );
}

/**
 * Returns the URLs at which devices reach the controllers of a node. In a mesh that was turned on later, those listen
 * at the node's endpoint, to which its firewall leads the devices.
 */
function dashboardsAt({ address, endpoint }: Peer, meta: ClusterMeta, apis: readonly string[]): string[] {
  const listenAddress = wireguardRangeOf(meta) === undefined ? endpoint : address;
  return apiPortsAt(listenAddress, apis).map((port) => `https://${address}:${port}`);
}

/**
 * Returns the user with this name, or else the caller; undefined if the caller is no invited user. Throws
 * `invalid_argument` for a name that no enabled user has.
 */
async function findOwner(context: OpContext, name: string | undefined): Promise<Entry<User> | undefined> {
  const ownerName = name ?? context.operator;
  const owner = (await readEntries(context, 'user')).find(({ record }) => record.name === ownerName);
  if (!owner && name === undefined) return undefined;
  if (owner && !owner.record.disabled) return owner;

  const problem = owner ? `the user ${ownerName} is disabled` : `there is no user ${ownerName}`;
  throw new PhotonError('invalid_argument', `could not add the device: ${problem}`, {
    next: advise`See: ${commandFor('listUsers')}`,
  });
}

/**
 * Deletes a device from the WireGuard mesh. Below the role operator, it must be the caller's own. It keeps its access
 * until `waitEnforced` confirms the revocation. Throws `not_found` and `store_denied`.
 * @role viewer for stacks, changes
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
    return { name, address, revocation: revocationOf([found], peers) };
  });
}

/** The devices that end with the login of a user. Both fields are absent if the user has none. */
export interface EndedDevices {
  ended_devices?: string[];
  /** They keep their access until `waitEnforced` confirms it. */
  revocation?: Revocation;
}

/** Reads the devices of a user, for the result of an operation that is about to end the user's login. */
export async function readDevicesOf(context: OpContext, user: string): Promise<EndedDevices> {
  const peers = await readEntries(context, 'peer');
  const devices = peers.filter(({ record }) => record.type === 'device' && record.owner?.user === user);
  if (devices.length === 0) return {};
  return { ended_devices: devices.map(({ record }) => record.name), revocation: revocationOf(devices, peers) };
}

/** Returns the revocation of these devices. Only the node that a device dials has its key. */
function revocationOf(devices: readonly Entry<Peer>[], peers: readonly Entry<Peer>[]): Revocation {
  const keys = devices.map(({ key }) => key);
  const nodes = devices.map((device) => peers.find(({ record }) => record.address === device.record.via)?.record.name);
  return nodes.every((node) => node !== undefined) ? { keys, nodes: [...new Set(nodes)] } : { keys };
}
