// Decides whether a node takes an image that a user sends. Pure.
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';

/** As many as the node's record can list. */
export const maxPushedImages = 256;
/** Of those, built for one stack. */
export const maxOfStack = maxPushedImages / 2;
/** Docker runs no image with more. */
const maxLayers = 127;
const maxConfigBytes = 4 * 1024 ** 2;
const maxImageBytes = 32 * 1024 ** 3;
const keptFree = 1024 ** 3;
/** What fetches, builds and built images leave for apps: bytes, and a share of the inodes. */
export const reservedSpace = { bytes: 2 * 1024 ** 3, inodes: 0.05 };

/** The input of `pushProblem`. */
export interface PushFacts {
  /** Of the configuration, and then of each layer. */
  sizes: readonly number[];
  /** Sizes of the images that are arriving now. */
  arriving: readonly number[];
  /** How many pushed images the node has. */
  present: number;
  /**
   * How many of those, and of the arriving ones, are private to the same stack as this one; absent if this one is not.
   */
  ofStack?: number | undefined;
  /** The disk with the images; undefined if it is unknown. */
  disk: DiskSpace | undefined;
}

export function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, size) => sum + size, 0);
}

/**
 * Returns why the node refuses an image: `policy_refused` if it always would, `conflict` or `disk_full` if it has no
 * room now.
 */
export function pushProblem({ arriving, disk, ofStack, present, sizes }: PushFacts): PhotonError | undefined {
  const [config = 0, ...layers] = sizes;
  const bytes = sumOf(sizes);
  if (config > maxConfigBytes || layers.length > maxLayers || bytes > maxImageBytes) {
    const limits = `${bytesText(maxImageBytes)}, ${maxLayers} layers and a configuration of ${bytesText(maxConfigBytes)}`;
    return new PhotonError('policy_refused', `the image is too large: the limits are ${limits}. Use a registry`);
  }
  if (present + arriving.length >= maxPushedImages)
    return new PhotonError(
      'conflict',
      `this node has ${maxPushedImages} pushed images. Wait until it has removed unused ones`,
    );
  if (ofStack !== undefined && ofStack >= maxOfStack)
    return new PhotonError(
      'conflict',
      `this node has ${maxOfStack} built images of the stack. Wait until it has removed unused ones`,
    );
  const problem =
    disk && roomProblem(bytes + sumOf(arriving), disk, ofStack === undefined ? keptFree : reservedSpace.bytes);
  // With this code, the next builder builds.
  return problem && ofStack !== undefined ? new PhotonError('disk_full', problem.message) : problem;
}

/** Returns a `conflict` if a disk has no room to unpack an image: the archive stays until its layers are unpacked. */
export function roomProblem(
  bytes: number,
  disk: Pick<DiskSpace, 'free_bytes' | 'path'>,
  kept = keptFree,
): PhotonError | undefined {
  const needed = 2 * bytes + kept;
  if (needed <= disk.free_bytes) return undefined;
  const free = `${disk.path} has ${bytesText(disk.free_bytes)} free`;
  return new PhotonError(
    'conflict',
    `the image needs ${bytesText(needed)} while it is unpacked, and ${free}. Free space there`,
  );
}
