// Decides which disks form a pool that this machine has no record of. Each disk has a list of all. Pure.
// Guarantees: an imported pool has all its disks, also the missing ones, so that no app starts on the rest.
import { PhotonError } from '#model/core/errors.ts';
import { parseJson } from '#model/core/json.ts';
import type { DiskFacts, MachinePool, PoolDisk, ReadDisk } from './disks.ts';

/** The list, on each disk. It is beside the directory that the union shows, so no app reaches it. */
export const diskListName = 'pool.json';

/** These go into units and paths. */
const uuidPattern = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const printable = /^[^\p{C}]{0,200}$/u;

export function refusedImport(why: string, next: string): PhotonError {
  return new PhotonError('invalid_argument', `could not import the pool: ${why}`, { next });
}

const notOfPool = (device: string): PhotonError =>
  refusedImport(
    `${device} is no disk of a pool that PhotonCloud has created`,
    'Name a disk of the pool; lsblk --fs lists all. To use other disks, mount them, and name them in [pools] of node-agent.toml',
  );

/** Returns what identifies a disk that may be of a pool. Throws `invalid_argument` for any other. */
export function identifyDisk(disk: DiskFacts): { disk: PoolDisk; isEncrypted: boolean } {
  const { device } = disk;
  if ('unreadable' in disk) throw refusedImport(`${device} could not be read: ${disk.unreadable}`, 'Check its name');

  const { type, uuid } = disk.signatures.find(({ type }) => ['crypto_LUKS', 'ext4'].includes(type)) ?? {};
  if (!uuid || !uuidPattern.test(uuid)) throw notOfPool(device);
  return { disk: { uuid, device, description: '' }, isEncrypted: type === 'crypto_LUKS' };
}

/** Throws `invalid_argument` if the machine already uses a disk, in a pool or otherwise. */
export function checkUnused({ uuid }: PoolDisk, facts: ReadDisk, pools: readonly MachinePool[]): void {
  const owner = pools.find(({ disks }) => disks.some((disk) => disk.uuid === uuid));
  if (owner) throw refusedImport(`${facts.device} belongs to the pool ${owner.name}`, 'Use that pool');
  if (facts.isBusy)
    throw refusedImport(`${facts.device} is in use`, 'Unmount it, and close its LUKS mapping. lsblk shows both');
}

/** Returns the disks in the list of `source`. Throws `invalid_argument` if that is missing or invalid. */
export function parseDiskList(source: PoolDisk, text: string): PoolDisk[] {
  const listed = parseJson(text);
  if (!Array.isArray(listed) || !listed.every(isPoolDisk) || !listed.some(({ uuid }) => uuid === source.uuid))
    throw notOfPool(source.device);
  return listed.map(({ description, device, uuid }) => ({ uuid, device, description }));
}

/** Throws `invalid_argument` if the pool has continued without the disk `named`, whose list is then outdated. */
export function checkStillListed(named: PoolDisk, other: PoolDisk, listOfOther: readonly PoolDisk[]): void {
  if (listOfOther.some(({ uuid }) => uuid === named.uuid)) return;
  throw refusedImport(`${named.device} was removed from it`, `Name another of its disks, such as ${other.device}`);
}

function isPoolDisk(value: unknown): value is PoolDisk {
  const { description, device, uuid } = (value ?? {}) as Record<string, unknown>;
  const matches = (text: unknown, pattern: RegExp): boolean => typeof text === 'string' && pattern.test(text);
  return matches(uuid, uuidPattern) && matches(device, printable) && matches(description, printable);
}
