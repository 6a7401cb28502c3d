// How a person sends an image to an agent. Both sides import this.
//   GET /v1/images/{id} → 200 if the node has the image, and then it counts as just pushed; otherwise 404
//   GET /v1/images/{id}?name=NAME&sizes=N,N,… → a websocket. The client sends the image's configuration and then its uncompressed layers,
//     with these sizes. The agent sends ArchiveAnswers, and fails at once if a part is wrong.
// There are no file names and no tags: the agent writes the archive for its engine itself. 409: the node has no room.
import { imageReference } from '#model/apps/startable.ts';
import { isImageId } from '#plan/images/reference.ts';

/** An image on the person's machine. */
export interface LocalImage {
  /** `sha256:` and the digest of its configuration. */
  id: string;
  /** For people and the audit only. */
  name: string;
  /** Absent if it is unknown. */
  arch?: string | undefined;
  /** Opens the image, which may take long the first time. Throws if it can't be read. */
  open(): Promise<ImageContent>;
}

/** The configuration of an image, and then its layers. */
export interface ImageContent {
  sizes: readonly number[];
  read(): AsyncIterable<Uint8Array>;
}

/** What a client announces. */
export interface PushRequest {
  id: string;
  name: string;
  sizes: readonly number[];
}

/** Returns the path that asks whether a node has an image. */
export function imagePath(id: string): string {
  return `/v1/images/${id}`;
}

export function pushPath({ id, name, sizes }: PushRequest): string {
  return `${imagePath(id)}?name=${encodeURIComponent(name)}&sizes=${sizes.join(',')}`;
}

/** Parses a request about an image; undefined if it is for something else, or invalid. */
export function parseImagePath(url: string): { id: string } | PushRequest | undefined {
  const [, id = '', search] = /^\/v1\/images\/([^?]+)(?:\?(.+))?$/.exec(url) ?? [];
  if (!isImageId(id)) return undefined;
  if (search === undefined) return { id };
  const given = new URLSearchParams(search);
  const [name, sizes] = [given.get('name') ?? '', parseSizes(given.get('sizes') ?? '')];
  return sizes && name.length <= 256 && imageReference.test(name) ? { id, name, sizes } : undefined;
}

/** Parses the sizes of an image's parts; undefined if they are invalid. */
export function parseSizes(text: string): number[] | undefined {
  return /^\d{1,15}(,\d{1,15})*$/.test(text) ? text.split(',').map(Number) : undefined;
}
