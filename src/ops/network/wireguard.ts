// Turns on the WireGuard mesh of an installed cluster, for its containers and for users' devices. Nodes keep their
// addresses, and no app restarts.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { defaultWireguardRange, isInRange } from '#model/network/wireguard.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord, readValid, validated } from '#ops/store/change.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { readRecords } from '#ops/store/read.ts';
import { type Row, type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { networkIn, parseSubnet } from '#plan/core/subnet.ts';
import { meshProgressOf } from '#plan/network/wireguard/progress.ts';

/** The result of `enableNetwork`. */
export interface EnabledNetwork {
  /** False if the mesh was on already, with this range. */
  changed: boolean;
  /** True if `install` has created the mesh: then the nodes have their addresses in it. */
  since_install: boolean;
  range: string;
}

/**
 * Turns on the WireGuard mesh for containers and devices, or gives it another range. `waitConnected` shows whether the
 * nodes follow. Throws `invalid_argument` if the range is invalid or in use, or if that of `install` or of a device would
 * have to change.
 * @role operator, changes
 */
export async function enableNetwork(
  context: OpContext,
  input: { range?: string | undefined },
): Promise<EnabledNetwork> {
  const { record: meta } = await readValid(context, 'cluster', []);
  const current = meta.wireguard_range ?? defaultWireguardRange;
  const { range = current } = input;
  if (meta.network === 'wireguard') {
    if (range === current) return { changed: false, since_install: true, range };
    throw new PhotonError(
      'invalid_argument',
      `the nodes have their addresses in ${current}, so that range cannot change`,
      {
        next: 'Omit --wireguard-range',
      },
    );
  }
  const enabled = (record: ClusterMeta): ClusterMeta => ({
    ...record,
    container_network: 'wireguard',
    wireguard_range: range,
  });
  validated('cluster', enabled(meta));
  if (range !== current) await refuseWithDevices(context, current);
  if (range !== current || meta.container_network !== 'wireguard') await refuseUsedRange(context, range);
  const { changed } = await changeRecord(context, 'cluster', [], enabled);
  return { changed, since_install: false, range };
}

/** Throws if the mesh has a device, whose configuration names the current range. */
async function refuseWithDevices(context: OpContext, current: string): Promise<void> {
  const device = (await readRecords(context, 'peer')).find(({ type }) => type === 'device');
  if (!device) return;
  throw new PhotonError(
    'invalid_argument',
    `the device ${device.name} has its address in ${current}, so that range cannot change`,
    {
      next: advise`Delete all devices first, and add them again afterwards. See: ${commandFor('listPeers')}`,
    },
  );
}

/** Throws if the WireGuard range overlaps a node's address or its range for containers. */
async function refuseUsedRange(context: OpContext, range: string): Promise<void> {
  const node = (await readRecords(context, 'node')).find(({ ip }) => isInRange(range, ip));
  const containers = (await readRecords(context, 'container-range')).find((record) =>
    networkIn(record.range, [parseSubnet(range) ?? []].flat()),
  );
  const overlapped = node
    ? `the address of node/${node.node_id}`
    : containers && `the containers of node/${containers.node_id}`;
  if (overlapped === undefined) return;
  throw new PhotonError('invalid_argument', `the WireGuard range ${range} overlaps ${overlapped}`, {
    next: 'Name a network that no machine uses, with --wireguard-range',
  });
}

/** Waits until each node has a WireGuard connection to every other one. @role viewer */
export async function* waitConnected(context: OpContext, { timeoutMs }: { timeoutMs: number }): Wait {
  const watched = (['node', 'liveness', 'peer'] as const).map((kind) => prefixOf(context.clusterId, kind));
  const read = tableReader(context.clusterId, watched);
  const rows = (await readRecords(context, 'node')).map(
    ({ node_id: id }): Row => ({
      name: id,
      about: `node/${id}`,
      evaluate: (mirror) => meshProgressOf(read(mirror), id),
    }),
  );
  return yield* waitRows(context, { rows, watched }, timeoutMs);
}
