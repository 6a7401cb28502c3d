// Passes pushed and built images from node to node, on the port of the sender's API:
//   GET /v1/peer-images/ID/RECEIVER → 200, the content of the image; the header x-sizes has the sizes of its parts,
//   and x-stack the stack to which it is private
// Guarantees: a node sends an image only if a controller says that the receiver needs it. The receiver checks it as a
// push: its policy, its room, and the content against the id. A sender that fails or stalls is followed by the next
// one.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import type { TLSSocket } from 'node:tls';
import { refuse } from '#api/clients/gate.ts';
import { parseSizes } from '#api/image-protocol.ts';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { ImageSource } from '#plan/images/sources.ts';
import type { Random } from '#platform/ports.ts';
import { Peer, type PeerOptions, whyNotPeer } from '#agent/moves/peer.ts';
import type { PushedImages } from './pushed-images.ts';
import type { SavedImages } from './saved-images.ts';

export const peerImagesPath = '/v1/peer-images/';

export interface TransferOptions extends PeerOptions {
  nodeId: string;
  random: Random;
  policy: () => NodePolicy;
  pushed: Pick<PushedImages, 'ownerOf' | 'receive'>;
  saved: Pick<SavedImages, 'open'>;
  /** Asks a controller which agents may send an image to a node. */
  askSources: (image: string, receiver: string) => Promise<ImageSource[]>;
}

/** For one sender: it unpacks the image before it responds, and the receiver's engine unpacks it again. */
const transferMs = 900_000;
/** Once the content flows. */
const stallMs = 60_000;

export class ImageTransfers {
  readonly #options: TransferOptions;
  /** By id. */
  readonly #fetching = new Map<string, Promise<boolean>>();
  /** `ID/RECEIVER` of the open requests. */
  readonly #sending = new Set<string>();

  constructor(options: TransferOptions) {
    this.#options = options;
  }

  /** Gets an image from another node. Resolves with false if no node can send it. Throws `image_missing`. */
  fetch(image: string, signal: AbortSignal): Promise<boolean> {
    const running = this.#fetching.get(image) ?? this.#fetch(image, signal).finally(() => this.#fetching.delete(image));
    this.#fetching.set(image, running);
    return running;
  }

  /**
   * Gets an image from another node, and tries the sources in random order. Returns false if none offers it, or the
   * policy forbids pushes. Throws `image_missing` if all attempts fail.
   */
  async #fetch(image: string, signal: AbortSignal): Promise<boolean> {
    const { askSources, nodeId, policy, random } = this.#options;
    if (functionRefusal('push', policy()) !== undefined) return false;
    const problems: string[] = [];
    const noteProblem = (thrown: unknown): [] => {
      problems.push(asPhotonError(thrown).message);
      return [];
    };
    const sources = await askSources(image, nodeId).catch(noteProblem);
    while (sources.length > 0) {
      const [source] = sources.splice(Math.floor(random.next() * sources.length), 1);
      if (source && (await this.#receive(image, source, signal).catch(noteProblem)) === true) return true;
      signal.throwIfAborted();
    }
    if (problems.length === 0) return false;
    throw new PhotonError(
      'image_missing',
      `could not get image ${image} from another node: ${problems.slice(0, 3).join('; ')}`,
      {
        facts: { image },
        next: `Check that the nodes reach each other: ${commandLine('diagnoseCluster')}. The agent retries`,
      },
    );
  }

  /** Downloads an image from one node and loads it into the engine. */
  async #receive(id: string, source: ImageSource, stop: AbortSignal): Promise<true> {
    const { nodeId, pushed } = this.#options;
    const signal = AbortSignal.any([stop, AbortSignal.timeout(transferMs)]);
    const response = await new Peer(this.#options, source, `${peerImagesPath}${id}/${nodeId}`).download(
      signal,
      transferMs,
    );
    response.setTimeout(stallMs, () => response.destroy(new Error('the transfer has stalled')));
    try {
      const sizes = parseSizes(String(response.headers['x-sizes']));
      if (!sizes) throw new PhotonError('api_unreachable', 'it has not announced the sizes');
      const stack = response.headers['x-stack']?.toString();
      await pushed.receive(`node ${source.node_id}`, { id, name: id, sizes, stack }, (load) =>
        load(response[Symbol.asyncIterator]()),
      );
      return true;
    } catch (thrown) {
      throw new PhotonError('image_missing', `from ${source.node_id}: ${asPhotonError(thrown).message}`);
    } finally {
      response.destroy();
    }
  }

  /**
   * Sends an image to the node that requests it, if its certificate is that of the named receiver, and a controller
   * lists this node as a source. Calls `onPeer` once the caller is known. Never rejects.
   */
  async answer(request: IncomingMessage, response: ServerResponse, onPeer: (nodeId: string) => void): Promise<void> {
    const { askSources, nodeId, pushed, saved } = this.#options;
    const closed = new AbortController();
    response.on('error', () => undefined).once('close', () => closed.abort());
    const signal = AbortSignal.any([closed.signal, AbortSignal.timeout(transferMs)]);
    try {
      const [image = '', receiver = ''] = (request.url ?? '').slice(peerImagesPath.length).split('/');
      const isPeer = (await whyNotPeer(this.#options, request.socket as TLSSocket, receiver)) === undefined;
      if (!isPeer || !(await askSources(image, receiver)).some(({ node_id: id }) => id === nodeId))
        return refuse(response, 401, 'api_denied', 'no assignment or order of this certificate names the image');
      onPeer(receiver);
      const stack = pushed.ownerOf(image);
      if (stack !== undefined) response.setHeader('x-stack', stack);
      const key = `${image}/${receiver}`;
      if (this.#sending.has(key)) return refuse(response, 429, 'conflict', 'it sends this image to this node already');
      this.#sending.add(key);
      const sending = saved.open(image, signal, (content) => {
        response
          .setTimeout(stallMs, () => closed.abort())
          .writeHead(200, { 'x-sizes': content.sizes.join(), connection: 'close' });
        return pipeline(content.read(), response, { signal });
      });
      await sending.finally(() => this.#sending.delete(key));
    } catch (thrown) {
      const { code, message } = asPhotonError(thrown);
      if (response.headersSent) response.destroy();
      else refuse(response, 503, code, message);
    }
  }
}
