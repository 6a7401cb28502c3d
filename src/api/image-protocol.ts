// How a user sends an image to an agent. Both sides import this.
//   GET /v1/images/{id} → 200 if the node has the image, and then it counts as just pushed; otherwise 404
//   GET /v1/images/{id}?name=NAME&sizes=N,N,… → a websocket. The client sends the image's configuration and then its
//     uncompressed layers,
//     with these sizes. The agent sends ArchiveAnswers, and fails at once if a part is wrong.
//   With `stack=STACK`, both are about an image that is private to this stack.
// There are no file names and no tags: the agent writes the archive for its engine itself. 409: the node has no room.
import { imageReference } from '#model/apps/startable.ts';
import { isImageId } from '#plan/images/reference.ts';

/** An image on the user's machine, or one that a node has built. */
export interface LocalImage {
  /** `sha256:` and the digest of its configuration. */
  id: string;
  /** For users and the audit log only. */
  name: string;
  /** Absent if it is unknown. */
  arch?: string | undefined;
  /** The stack to which it is private. */
  stack?: string;
  /**
   * Opens the image, which may take long. The content is readable until the signal fires. Throws if it can't be read.
   */
  open(signal?: AbortSignal): Promise<ImageContent>;
}

/** The configuration of an image, and then its layers. */
export interface ImageContent {
  sizes: readonly number[];
  read(): AsyncIterable<Uint8Array>;
}

/** Without `stack`, all stacks may run the image. */
export interface ImageOfStack {
  id: string;
  stack?: string | undefined;
}

/** What a client announces. */
export interface PushRequest extends ImageOfStack {
  name: string;
  sizes: readonly number[];
}

/** Returns the path that asks whether a node has an image. */
export function imagePath({ id, stack }: ImageOfStack): string {
  return `/v1/images/${id}${stack === undefined ? '' : `?stack=${stack}`}`;
}

export function pushPath({ id, name, sizes, stack }: PushRequest): string {
  return `${imagePath({ id, stack })}${stack === undefined ? '?' : '&'}name=${encodeURIComponent(name)}&sizes=${sizes.join(',')}`;
}

/** Parses a request about an image; undefined if it is for something else, or invalid. */
export function parseImagePath(url: string): ImageOfStack | PushRequest | undefined {
  const [, id = '', stack, search] =
    /^\/v1\/images\/([^?&]+)(?:\?stack=([a-z0-9-]{1,40}))?(?:[?&](.+))?$/.exec(url) ?? [];
  if (!isImageId(id)) return undefined;
  const image = { id, ...(stack !== undefined && { stack }) };
  if (search === undefined) return image;
  const params = new URLSearchParams(search);
  const name = params.get('name') ?? '';
  const sizes = parseSizes(params.get('sizes') ?? '');
  return sizes && name.length <= 256 && imageReference.test(name) ? { ...image, name, sizes } : undefined;
}

/** Parses the sizes of an image's parts; undefined if they are invalid. */
export function parseSizes(text: string): number[] | undefined {
  return /^\d{1,15}(,\d{1,15})*$/.test(text) ? text.split(',').map(Number) : undefined;
}
