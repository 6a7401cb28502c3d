// Decides which disks of a machine a pool may format. Pure.
// Guarantees: a disk is formatted only if it was read and is empty, or if an interrupted run for the same pool has
// begun to format it. One refused disk refuses all.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';

export interface PoolDisk {
  /** Of its outermost layer: LUKS, or else the file system. */
  uuid: string;
  /** Its name when it was added. That may differ after a boot. */
  device: string;
  /** Size, model and serial number, by which a user finds it. */
  description: string;
}

/** A pool of `node pool create`, as its machine records it. It exists once it has a disk. */
export interface MachinePool {
  name: string;
  isEncrypted: boolean;
  disks: PoolDisk[];
  /** The disks that a run has begun to format. The pool has never stored a file on them. */
  unfinished: PoolDisk[];
}

/** A block device that could be read. */
export interface ReadDisk {
  /** Without symlinks. */
  device: string;
  /** `MAJOR:MINOR`. */
  number: string;
  sizeBytes: number;
  model: string;
  isReadOnly: boolean;
  /** The kernel refuses exclusive access to it. */
  isBusy: boolean;
  mountPoint?: string | undefined;
  /** Its partitions, and devices on top of it, such as those of LVM. */
  children: string[];
  signatures: { type: string; uuid?: string | null }[];
  /** Its first `checkedBytes` are zero. */
  isBlank: boolean;
}

export type DiskFacts = ReadDisk | { device: string; unreadable: string };

/** A disk to format. It keeps its `uuid` from an interrupted run, so that the next run recognizes it too. */
type NewDisk = Omit<PoolDisk, 'uuid'> & { uuid?: string };

export const checkedBytes = 1024 ** 2;
const minDiskBytes = 256 * 1024 ** 2;

const namingAdvice = 'Name only empty disks, by a path such as /dev/sdb; lsblk --fs --paths lists all';

/** Returns those of the disks that the pool does not have yet. Throws `invalid_argument` with all that are refused. */
export function planNewDisks(pool: MachinePool, disks: readonly DiskFacts[]): NewDisk[] {
  const readable = disks.filter((disk) => 'number' in disk);
  const added = readable.filter((disk) => !pool.disks.some(({ uuid }) => hasUuid(disk, uuid)));

  const refusals = disks.flatMap((disk) => {
    if ('unreadable' in disk) return `${disk.device} could not be read: ${disk.unreadable}`;
    if (readable.find(({ number }) => number === disk.number) !== disk) return `${disk.device} is named twice`;
    const refusal = added.includes(disk) ? (whyUnusable(disk) ?? whyNotEmpty(disk, pool)) : undefined;
    return refusal === undefined ? [] : `${disk.device} ${refusal}`;
  });
  if (refusals.length > 0)
    throw new PhotonError('invalid_argument', `no disk was changed: ${refusals.join('; ')}`, {
      next: added.some((disk) => whyNotEmpty(disk, pool)) ? adviceOnData(pool) : namingAdvice,
    });

  return added.map((disk) => {
    const uuid = unfinishedOf(disk, pool)?.uuid;
    return { device: disk.device, description: describeDisk(disk), ...(uuid && { uuid }) };
  });
}

function adviceOnData({ name }: MachinePool): Advice {
  return advise`${namingAdvice}. To use a pool of a previous installation with its files: ${commandFor('importPool', { name, disk: 'DISK' })}. If you are sure that you no longer need the data of a disk, erase it: sudo wipefs --all DISK && sudo dd if=/dev/zero of=DISK bs=1M count=1`;
}

function describeDisk({ model, sizeBytes }: ReadDisk): string {
  return `${bytesText(sizeBytes)} ${model}`.trim();
}

function whyUnusable({ children, isBusy, isReadOnly, mountPoint, sizeBytes }: ReadDisk): string | undefined {
  if (mountPoint !== undefined) return `is mounted at ${mountPoint}`;
  if (children.length > 0) return `has partitions or volumes (${children.join(', ')})`;
  if (isBusy) return 'is in use';
  if (isReadOnly) return 'is read-only';
  return sizeBytes < minDiskBytes ? `is smaller than ${bytesText(minDiskBytes)}` : undefined;
}

function whyNotEmpty(disk: ReadDisk, pool: MachinePool): string | undefined {
  if (unfinishedOf(disk, pool)) return undefined;
  const types = new Set(disk.signatures.map(({ type }) => type));
  if (types.size > 0) return `has data (${[...types].join(', ')})`;
  // Such as VeraCrypt, or a file system whose superblock is damaged.
  return disk.isBlank ? undefined : 'has data of an unknown kind';
}

/** Finds the disk among the unfinished ones. mkfs writes its signature last, so a disk may have none yet. */
function unfinishedOf(disk: ReadDisk, { unfinished }: MachinePool): PoolDisk | undefined {
  if (disk.signatures.length > 0) return unfinished.find(({ uuid }) => hasUuid(disk, uuid));
  if (disk.isBlank) return undefined;
  return unfinished.find(({ description, device }) => device === disk.device && description === describeDisk(disk));
}

function hasUuid({ signatures }: ReadDisk, uuid: string): boolean {
  return signatures.some((signature) => signature.uuid === uuid);
}
