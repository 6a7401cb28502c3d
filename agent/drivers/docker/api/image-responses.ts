// Reads what the engine says about images. It repeats their labels and settings, and no engine limits those.
// Guarantees: no image makes the agent hold much, and none keeps the others from being listed and removed.
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { EngineRequest } from './errors.ts';

type Chunks = AsyncIterable<Buffer>;

/** Far more than the labels that a container may inherit. Podman repeats them, and adds the history. */
const maxImageBytes = 8 * 2 ** 20;
const [quote, backslash, openingBrace, closingBrace] = Buffer.from('"\\{}');

/** Returns the function that reads the response to a request; undefined unless it asks about images. */
export function imageReaderOf({ method, path }: EngineRequest): ((response: Chunks) => Promise<unknown>) | undefined {
  if (method !== 'GET') return undefined;
  if (/^(\/v[\d.]+)?(\/libpod)?\/images\/json\??$/.test(path)) return readList;
  return /^(\/v[\d.]+)?(\/libpod)?\/images\/.+\/json\??$/.test(path) ? readImage : undefined;
}

/** Reads and parses the engine's description of an image. Throws `too_large` beyond `maxImageBytes`. */
async function readImage(response: Chunks): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += chunk.length;
    if (bytes > maxImageBytes)
      throw new PhotonError('too_large', `the settings of the image have more than ${bytesText(maxImageBytes)}`, {
        next: 'Build the image with fewer labels and environment variables',
      });
    chunks.push(chunk);
  }
  return JSON.parse(Buffer.concat(chunks).toString());
}

/** Parses a list of images, and leaves the objects within each image empty: its labels and its annotations. */
async function readList(response: Chunks): Promise<unknown> {
  const parts: Buffer[] = [];
  const isKept = createFilter();
  for await (const chunk of response) {
    const kept = Buffer.allocUnsafe(chunk.length);
    let length = 0;
    for (const byte of chunk) if (isKept(byte)) kept[length++] = byte;
    // A copy, so that the whole chunk is freed.
    parts.push(Buffer.from(kept.subarray(0, length)));
  }
  return JSON.parse(Buffer.concat(parts).toString());
}

/**
 * Returns a function that takes each byte of a JSON text in order, and checks whether to keep it. It drops the content
 * of objects within objects, and keeps their braces.
 */
function createFilter(): (byte: number) => boolean {
  let depth = 0;
  let isInString = false;
  let isEscaped = false;
  return (byte) => {
    if (isEscaped) isEscaped = false;
    else if (byte === backslash) isEscaped = true;
    else if (byte === quote) isInString = !isInString;
    else if (!isInString && byte === openingBrace) return depth++ <= 1;
    else if (!isInString && byte === closingBrace) depth--;
    return depth <= 1;
  };
}
