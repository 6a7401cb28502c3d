// Reads what `docker save` has written as the content of an image, as agents take it.
import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Transform } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip, createZstdDecompress } from 'node:zlib';
import type { ImageContent } from './image-protocol.ts';

export interface SavedImage extends ImageContent {
  /** `sha256:` and the digest of its configuration. */
  id: string;
}

const decompressors = new Map<string, () => Transform>([
  ['1f8b08', createGunzip],
  ['28b52f', createZstdDecompress],
]);
/** Each becomes one message. */
const chunkBytes = 256 * 1024;

/** Reads the image from a directory with the unpacked archive. The directory must stay until the content is read. */
export async function readSavedImage(directory: string): Promise<SavedImage> {
  const manifest = await readFile(join(directory, 'manifest.json'), 'utf8');
  const [{ Config: config, Layers: layers }] = JSON.parse(manifest) as [{ Config: string; Layers: string[] | null }];
  const paths: string[] = [];
  for (const layer of layers ?? []) paths.push(await uncompressed(join(directory, layer)));
  return contentOf(join(directory, config), paths);
}

/** Returns the image with the configuration and the uncompressed layers at these paths. */
export async function contentOf(config: string, layers: readonly string[]): Promise<SavedImage> {
  const paths = [config, ...layers];
  const hash = createHash('sha256').update(await readFile(config));
  return {
    id: `sha256:${hash.digest('hex')}`,
    sizes: await Promise.all(paths.map(async (path) => (await stat(path)).size)),
    read: async function* () {
      for (const path of paths) yield* createReadStream(path, { highWaterMark: chunkBytes });
    },
  };
}

/** Returns the path of a layer's plain archive. Docker saves compressed layers if it keeps them in containerd. */
async function uncompressed(path: string): Promise<string> {
  const decompress = decompressors.get((await buffer(createReadStream(path, { end: 2 }))).toString('hex'));
  if (!decompress) return path;
  await pipeline(createReadStream(path), decompress(), createWriteStream(`${path}.plain`));
  return `${path}.plain`;
}
