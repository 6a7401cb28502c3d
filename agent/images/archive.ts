// Writes the archive from which an engine loads a pushed image.
// Guarantees: of the sender's bytes, the engine gets only a configuration with the announced id, and the uncompressed
// layers that it lists. All file names and the only tag are the agent's. The manifest comes last, so an archive with a
// wrong part loads nothing.
import { createHash } from 'node:crypto';
import { PartReader } from '#agent/core/part-reader.ts';
import type { PushRequest } from '#api/image-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';

const block = 512;
/** How gzip, bzip2, xz and zstd begin, in hex. Docker would unpack them, beyond the announced size. */
const compressed = /^(1f8b08|425a68|fd377a585a00|28b52ffd|5.2a4d18)/;
const magicBytes = 6;

const wrong = (problem: string): PhotonError => new PhotonError('invalid_argument', `the image is invalid: ${problem}`);

/**
 * Yields a tar archive for `docker load` from what a client sends: the image's configuration, then its layers. Throws
 * `invalid_argument` at the first part that does not match its digest. Reads at most the announced sizes, and never
 * closes `sent`.
 */
export async function* archiveOf(
  { id, sizes }: PushRequest,
  tag: string,
  sent: AsyncIterator<Buffer>,
): AsyncGenerator<Buffer> {
  const [configSize = 0, ...layerSizes] = sizes;
  const reader = new PartReader(sent, () => wrong('it ends early'));
  const config = await reader.whole(configSize);
  if (`sha256:${createHash('sha256').update(config).digest('hex')}` !== id)
    throw wrong('its configuration has another id');
  const digests = layerDigestsIn(config);
  if (digests?.length !== layerSizes.length) throw wrong('its configuration lists other layers');
  yield* file('config.json', config);
  for (const [at, size] of layerSizes.entries()) {
    const first = await reader.whole(Math.min(size, magicBytes));
    if (compressed.test(first.toString('hex'))) throw wrong(`layer ${at + 1} is compressed`);
    const hash = createHash('sha256').update(first);
    yield Buffer.concat([header(`${at}.tar`, size), first]);
    for await (const chunk of reader.chunks(size - first.length)) {
      hash.update(chunk);
      yield chunk;
    }
    if (`sha256:${hash.digest('hex')}` !== digests[at]) throw wrong(`layer ${at + 1} does not match its digest`);
    yield padding(size);
  }
  const manifest = [{ Config: 'config.json', RepoTags: [tag], Layers: layerSizes.map((_, at) => `${at}.tar`) }];
  yield* file('manifest.json', Buffer.from(JSON.stringify(manifest)));
  yield Buffer.alloc(2 * block);
}

function layerDigestsIn(config: Buffer): unknown[] | undefined {
  const rootfs = parseJsonObject(config.toString('utf8'))?.['rootfs'];
  const digests = isObject(rootfs) ? (rootfs['diff_ids'] ?? []) : undefined;
  return Array.isArray(digests) ? digests : undefined;
}

function file(name: string, content: Buffer): Buffer[] {
  return [header(name, content.length), content, padding(content.length)];
}

function padding(size: number): Buffer {
  return Buffer.alloc((block - (size % block)) % block);
}

/** Returns the header of a regular file, as GNU tar writes it. */
function header(name: string, size: number): Buffer {
  const head = Buffer.alloc(block);
  head.write(name);
  head.write('0000600', 100);
  // A binary size: an octal one ends at 8 GiB.
  head.writeUInt8(0x80, 124);
  head.writeUIntBE(size, 130, 6);
  head.write('        0', 148);
  head.write('ustar  ', 257);
  const sum = head.reduce((all, byte) => all + byte, 0);
  head.write(`${sum.toString(8).padStart(6, '0')}\0`, 148);
  return head;
}
