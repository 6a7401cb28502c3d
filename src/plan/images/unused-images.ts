// Decides which images a node removes. Pure.
// Guarantees: only images that this agent has pulled and can pull again, or that a user has pushed. A pulled image
// that another program has used or tagged is not removed any more; of a pushed one, only the agent's tag is. No image
// is removed while this node needs it.
import type { Assignment } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import type { DiskSpace, NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { fullReference, repositoryOf } from './reference.ts';
import { maxOfStack, maxPushedImages } from './pushes.ts';
import type { PulledImage, StoredImage, UnusedImage } from '#plan/core/node/images-view.ts';

/** When a node removes images, from the agent's configuration. */
export interface ImageSettings {
  remove: boolean;
  /** Hours since the last use after which an image goes. */
  keep_h: number;
  /** The same while the disk is fuller than `disk_percent`. */
  keep_at_least_h: number;
  disk_percent: number;
}

const hourMs = 3_600_000;

/**
 * Returns the pulled images that are still the agent's own: not those that are deleted, or that another program uses or
 * has tagged. One that the cluster uses gets `nowMs` as the time of its last use.
 */
export function stillPulled(
  pulled: readonly PulledImage[],
  stored: readonly StoredImage[],
  nowMs: number,
): PulledImage[] {
  const byId = new Map(stored.map((image) => [image.id, image]));
  return pulled.flatMap((image) => {
    const found = byId.get(image.id);
    if (!found || found.usedBy === 'others' || !(found.isPushed || isOwn(found, image))) return [];
    // A time in the future comes from a wrong clock.
    return [{ ...image, usedAtMs: found.usedBy === 'cluster' ? nowMs : Math.min(image.usedAtMs, nowMs) }];
  });
}

/** Checks whether each name of the image comes from a pull of this agent: a tag is pulled together with its digest. */
function isOwn({ names }: StoredImage, pulled: PulledImage): boolean {
  const own = new Set(pulled.names.map(fullReference));
  const repositories = new Set(pulled.names.map(repositoryOf));
  const isPulled = (name: string): boolean =>
    own.has(fullReference(name)) || (name.includes('@') && repositories.has(repositoryOf(name)));
  return names.some((name) => name.includes('@')) && names.every(isPulled);
}

/** The input of `unusedImages`. */
export interface ImageFacts {
  pulled: readonly PulledImage[];
  stored: readonly StoredImage[];
  /** Names and ids of images that services and kept revisions of the cluster need. */
  needed: ReadonlySet<string>;
  /** The disk with the images; undefined if it is unknown. */
  disk: DiskSpace | undefined;
  settings: ImageSettings;
  nowMs: number;
  /** Ages count up to this time, unless the disk is full. */
  trustedMs?: number;
}

/**
 * Returns the agent's own images that no container uses, no service needs, and whose time to keep is over; the least
 * recently used first. That time is shorter if the disk is full, or the node or a stack has many pushed images.
 */
export function unusedImages(facts: ImageFacts): UnusedImage[] {
  const { pulled, stored, needed, disk, settings, nowMs, trustedMs = nowMs } = facts;
  const isFull = disk !== undefined && usedPercent(disk) > settings.disk_percent;
  // Frequent builds must not use up the room for pushes.
  const pushed = new Set(stored.flatMap(({ id, isPushed }) => (isPushed ? id : [])));
  const byStack = Map.groupBy(
    pulled.filter(({ id, stacks }) => stacks && pushed.has(id)),
    ({ stacks }) => stacks?.[0],
  );
  const busyStackImages = [...byStack.values()].flatMap((images) =>
    images.length > maxOfStack / 2 ? images.map(({ id }) => id) : [],
  );
  const removedEarly = pushed.size > maxPushedImages / 2 ? pushed : new Set(busyStackImages);
  const keepMs = ({ id }: StoredImage): number =>
    hourMs *
    (isFull || removedEarly.has(id) ? settings.keep_at_least_h : Math.max(settings.keep_h, settings.keep_at_least_h));
  const usedAtMs = new Map(stillPulled(pulled, stored, nowMs).map((image) => [image.id, image.usedAtMs]));
  return stored
    .flatMap((image) => {
      const usedAt = usedAtMs.get(image.id);
      return usedAt === undefined ? [] : [{ ...image, usedAtMs: usedAt }];
    })
    .filter(
      (image) =>
        image.usedBy === 'none' &&
        Math.max(0, (isFull ? nowMs : trustedMs) - image.usedAtMs) >= keepMs(image) &&
        ![image.id, ...image.names].some((name) => needed.has(name)),
    )
    .sort((a, b) => a.usedAtMs - b.usedAtMs || (a.id < b.id ? -1 : 1));
}

/** Returns how full a disk is. Like `df`, it leaves out the space that only root can use. */
function usedPercent({ free_bytes: free, used_bytes: used }: DiskSpace): number {
  return (100 * used) / Math.max(1, free + used);
}

/**
 * Plans the removal of the unused image in the snapshot. It waits while instances start or stop, including in
 * `otherActions` of this plan, while the store is not trusted, or if an assignment names the image.
 */
export function planImages(snapshot: NodeSnapshot, otherActions: readonly NodeAction[]): Steps {
  const { assignments, busy, leaving, trustLevel, unusedImage: image } = snapshot;
  const isWorking =
    [...busy].some((key) => key.startsWith('instance/')) || otherActions.some((action) => 'instance' in action);
  if (!image || trustLevel !== 'trusted' || isWorking || isAssigned(image, [...assignments, ...leaving]))
    return { actions: [], blocked: [] };
  const { id, names, sizeBytes, usedAtMs } = image;
  const reason = `no container has used it since ${timestamp(usedAtMs)}`;
  return {
    actions: [{ kind: 'remove_image', key: 'images', image: id, names: [...names], sizeBytes, reason }],
    blocked: [],
  };
}

function isAssigned({ id, names }: UnusedImage, assignments: readonly Assignment[]): boolean {
  const own = new Set([id, ...names.map(fullReference)]);
  return assignments.some(({ image_digest: digest, run }) => {
    const image = digest ?? run?.image;
    return image !== undefined && own.has(fullReference(image));
  });
}
