// Answers what a controller asks about this machine during an operation.
// Guarantees: reads only the paths and images that the input of the operation names.
import type { WebSocket } from 'ws';
import { type Answer, largestChunk, type Question } from '#api/people-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { asPhotonError, PhotonError } from '#model/errors.ts';
import type { Channels } from '#ops/agents/context.ts';
import type { CallerPorts } from '#ops/caller.ts';

/** The questions of one request. The caller must call `close`. */
export class Answers {
  readonly #ports: CallerPorts<WebSocket>;
  readonly #channels: Channels<WebSocket>;
  readonly #paths: string[];
  readonly #images: unknown[];
  readonly #streams = new Map<number, AsyncGenerator<Buffer>>();
  #channel: WebSocket | undefined;

  constructor({ bundle, image }: { bundle?: ComposeBundle; image?: string }, ports: CallerPorts<WebSocket>, channels: Channels<WebSocket>) {
    this.#ports = ports;
    this.#channels = channels;
    this.#paths = Object.keys(bundle?.files ?? {});
    this.#images = [image, ...Object.keys(bundle?.built ?? {})];
  }

  /** Never rejects. */
  async answer(question: Question, signal: AbortSignal): Promise<Answer> {
    try {
      return { value: (await this.#valueOf(question, signal)) ?? null };
    } catch (thrown) {
      const { code, message, next } = asPhotonError(thrown);
      return { error: { code, detail: message, ...(next !== undefined && { advice: next }) } };
    }
  }

  async close(): Promise<void> {
    this.#channel?.terminate();
    await Promise.allSettled([...this.#streams.values()].map((chunks) => chunks.return(undefined)));
  }

  async #valueOf(question: Question, signal: AbortSignal): Promise<unknown> {
    const { converse, directories, fetchRoute, findImage } = this.#ports;
    if ('path' in question && !this.#paths.includes(question.path)) throw notNamed(question.path);
    if ('image' in question && !this.#images.includes(question.image)) throw notNamed(question.image);
    const open = async (image: string) => (await findImage?.(image))?.open();
    switch (question.what) {
      case 'measure':
      case 'writers':
        return directories?.[question.what](question.path);
      case 'is_missing':
        return directories?.isMissing(question.previous_path);
      case 'read_path':
        return this.#nextChunk(question.stream, () => Promise.resolve(directories?.read(question.path)));
      case 'image_id':
        return (await findImage?.(question.image))?.id;
      case 'image_sizes':
        return (await open(question.image))?.sizes;
      case 'read_image':
        return this.#nextChunk(question.stream, async () => (await open(question.image))?.read());
      case 'fetch_route':
        return fetchRoute?.(question.request);
      case 'attach':
        if (converse) this.#channel = await this.#channels.openDebug(question.instance, signal);
        return undefined;
      case 'converse':
        return this.#channel && converse?.(this.#channel);
    }
  }

  async #nextChunk(stream: number, read: () => Promise<AsyncIterable<Uint8Array> | undefined>): Promise<string | undefined> {
    const chunks = this.#streams.get(stream) ?? inChunks(read);
    this.#streams.set(stream, chunks);
    const next = await chunks.next();
    return next.done ? undefined : next.value.toString('base64');
  }
}

function notNamed(name: string): PhotonError {
  return new PhotonError('api_denied', `the controller asked for ${JSON.stringify(name)}, which this command does not name`);
}

/** Each costs a round trip, so all but the last are full. */
async function* inChunks(read: () => Promise<AsyncIterable<Uint8Array> | undefined>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  for await (const bytes of (await read()) ?? []) {
    for (rest = Buffer.concat([rest, bytes]); rest.length >= largestChunk; rest = rest.subarray(largestChunk))
      yield rest.subarray(0, largestChunk);
  }
  if (rest.length > 0) yield rest;
}
