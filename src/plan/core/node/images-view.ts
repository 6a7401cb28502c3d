// What an agent knows of the images on its engine.

/** An image on the engine of a node. */
export interface StoredImage {
  id: string;
  /** Its tags, and its digests in repositories. */
  names: readonly string[];
  sizeBytes: number;
  /** A user has pushed it to this node. `names` then has only the agent's own tag. */
  isPushed?: true;
  /**
   * What needs it now, running or not: containers of this cluster only, or also others, or images that are built on it.
   */
  usedBy: 'none' | 'cluster' | 'others';
}

/** An image that this agent has pulled or was sent, as it remembers it. */
export interface PulledImage {
  id: string;
  /** What it was pulled as. */
  names: readonly string[];
  /** When it was pulled, or last seen in use, ms since 1970. */
  usedAtMs: number;
  /** Only logins of these stacks have pulled it, so it may be private to them. Absent: every service may run it. */
  stacks?: readonly string[];
}

/**
 * Returns the key of an image in `NodeSnapshot.images`. It includes the stack, because an image that one stack may use
 * can be private to it.
 */
export function imageKey(image: string, stack: string | undefined): string {
  return stack === undefined ? image : `${image} ${stack}`;
}

export type UnusedImage = StoredImage & Pick<PulledImage, 'usedAtMs'>;
