// Answers what a controller asks about this machine during an operation.
// Guarantees: sends only the relative mounts and the images that the input of the operation names, and no directory in
// a dry run. Only `doctor ingress` sends a request to an address of the controller's choice.
import type { WebSocket } from 'ws';
import { type Answer, maxChunkBytes, type Question } from '#api/user-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Channels } from '#ops/core/agents.ts';
import type { CallerPorts } from '#ops/caller.ts';
import type { OperationName } from '#ops/types.ts';

interface Asked {
  name: OperationName;
  input: { bundle?: ComposeBundle; stack?: string; image?: string; topics?: readonly string[] };
  ports: CallerPorts<WebSocket>;
}

/** The questions of one request. The caller must call `close`. */
export class Answers {
  readonly #asked: Asked;
  readonly #channels: Channels<WebSocket>;
  readonly #streams = new Map<number, AsyncGenerator<Buffer>>();
  #paths: Promise<string[]> | undefined;
  #channel: WebSocket | undefined;

  constructor(asked: Asked, channels: Channels<WebSocket>) {
    this.#asked = asked;
    this.#channels = channels;
  }

  /** Answers a question with a value or an error. Never rejects. */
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

  /**
   * Checks whether the user's command allows this question of the controller: it may ask only for named paths and
   * images.
   */
  async #isNamed(question: Question): Promise<boolean> {
    const { input, name } = this.#asked;
    switch (question.what) {
      case 'measure':
      case 'writers':
      case 'read_path':
        this.#paths ??= relativeMounts(input);
        return (question.what !== 'read_path' || name === 'deployStack') && (await this.#paths).includes(question.path);
      case 'image_id':
      case 'image_arch':
      case 'image_sizes':
      case 'read_image':
        return [input.image ?? [], Object.keys(input.bundle?.built ?? {})].flat().includes(question.image);
      case 'fetch_route':
        return input.topics?.includes('ingress') === true;
      case 'is_missing':
      case 'attach':
      case 'converse':
        return true;
    }
  }

  /**
   * Answers a question of the controller from this machine's files, Docker or terminal. Throws `api_denied` if the
   * command does not name it.
   */
  async #valueOf(question: Question, signal: AbortSignal): Promise<unknown> {
    const { converse, directories, fetchRoute, findImage } = this.#asked.ports;
    if (!(await this.#isNamed(question)))
      throw new PhotonError(
        'api_denied',
        `the controller asked for ${JSON.stringify(question)}, which this command does not name`,
      );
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
      case 'image_arch':
        return (await findImage?.(question.image))?.arch;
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

  async #nextChunk(
    stream: number,
    openStream: () => Promise<AsyncIterable<Uint8Array> | undefined>,
  ): Promise<string | undefined> {
    const chunks = this.#streams.get(stream) ?? inChunks(openStream);
    this.#streams.set(stream, chunks);
    const next = await chunks.next();
    return next.done ? undefined : next.value.toString('base64');
  }
}

/**
 * Returns the paths of the relative mounts. The bundle has absolute ones too, such as `/`, which mean the node's files.
 */
async function relativeMounts({ bundle, stack }: Asked['input']): Promise<string[]> {
  if (!bundle || stack === undefined) return [];
  const [{ composeInputOf }, { convertCompose }] = await Promise.all([
    import('#compose/bundle.ts'),
    import('#compose/convert.ts'),
  ]);
  return convertCompose({ ...composeInputOf(bundle), stack }).relative.map(({ path }) => path);
}

/** Splits the bytes into chunks. Each costs a round trip, so all but the last are full. */
async function* inChunks(read: () => Promise<AsyncIterable<Uint8Array> | undefined>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0);
  for await (const bytes of (await read()) ?? []) {
    for (rest = Buffer.concat([rest, bytes]); rest.length >= maxChunkBytes; rest = rest.subarray(maxChunkBytes))
      yield rest.subarray(0, maxChunkBytes);
  }
  if (rest.length > 0) yield rest;
}
