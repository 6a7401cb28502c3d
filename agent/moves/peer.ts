// The protocol between the two agents of a move, on the port of the receiver's API:
//   GET  /v1/copies/ORDER                    → 200 PeerState
//   POST /v1/copies/ORDER                    → 200 PeerState, once the copies are on the disk
//   GET  /v1/copies/ORDER/VOLUME, upgrade    → 101, then rsync's own protocol
// Guarantees: each side talks only to the node that its order names, by a certificate of the cluster that is not
// revoked.
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { plainText } from '#api/agent-protocol.ts';
import { parseLine } from '#api/agent-client.ts';
import type { Credentials } from '#api/signer-client.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { presentedLeaf, verifyPeer } from '#pki/verify.ts';
import { type OpenResponse, openResponse, readBody } from '#platform/net/http-request.ts';
import type { Clock, ClusterStore } from '#platform/ports.ts';

export const copiesPath = '/v1/copies/';

export interface PeerState {
  /** Of its machine. */
  boot: string;
  /** On the fullest disk of the copies. */
  free_bytes: number;
  /** `identityOf` each copy. */
  directories: string[];
}

export interface PeerOptions extends ClusterStore {
  clock: Clock;
  credentials: () => Promise<Credentials>;
}

/** Returns why the other side of a connection is not this node; undefined if it is. Throws store_*. */
export async function whyNotPeer(
  { clock, clusterId, store }: PeerOptions,
  socket: TLSSocket,
  nodeId: string,
): Promise<string | undefined> {
  const tls = { authorized: socket.authorized, error: socket.authorizationError?.toString() };
  const expect = { kind: 'node', name: nodeId } as const;
  const verdict = verifyPeer(presentedLeaf(socket), {
    anchors: [],
    clusterId,
    expect,
    now: clock.now(),
    revoked: new Set<string>(),
    tls,
  });
  if (!verdict.ok) return verdict.message;
  const { kv } = await store.get(keyOf(clusterId, 'revoked-certificate', verdict.fingerprintSha256));
  return kv && 'its certificate is revoked';
}

const answerMs = 10_000;
const syncMs = 3_600_000;
const maxAnswerBytes = 65_536;

/** Returns the receiver of a move, as the sender calls it. */
export function receiverOf(options: PeerOptions, { order_id: id, peer }: VolumeOrder): Peer {
  if (!peer) throw new PhotonError('invalid_record', `the order ${id} names no peer`);
  return new Peer(options, peer, copiesPath + id);
}

/**
 * A path of another node's agent. Its methods throw `api_unreachable`, and `conflict` if the receiver of a move has
 * lost its copy.
 */
export class Peer {
  readonly #options: PeerOptions;
  readonly #path: string;
  readonly #node: NonNullable<VolumeOrder['peer']>;

  constructor(options: PeerOptions, node: NonNullable<VolumeOrder['peer']>, path: string) {
    this.#options = options;
    this.#path = path;
    this.#node = node;
  }

  get name(): string {
    return this.#node.node_id;
  }

  /**
   * Returns the receiver's boot id, free space and the identities of its copies. With POST, it first writes the copies
   * to its disk.
   */
  async state(signal: AbortSignal, method: 'GET' | 'POST' = 'GET'): Promise<PeerState> {
    const { response } = await this.#request(method, '', signal);
    const bounds = { timeoutMs: method === 'GET' ? answerMs : syncMs, maxAnswerBytes };
    const text = await readBody(response, bounds).catch((error: Error) =>
      Promise.reject(this.#unreachable(error.message)),
    );
    const { boot, directories, free_bytes: free, message } = parseLine(text)[0] ?? {};
    if (typeof boot !== 'string' || !Array.isArray(directories))
      throw this.#refusal(message === undefined ? 0 : 409, message);
    return { boot: boot.slice(0, 64), free_bytes: Number(free), directories: directories.map(String) };
  }

  /** Opens a connection to rsync in one volume. The caller must destroy it. */
  async open(source: string, signal: AbortSignal): Promise<Duplex> {
    const { response, socket } = await this.#request('GET', `/${encodeURIComponent(source)}`, signal);
    if (socket) return socket;
    response.destroy();
    throw this.#unreachable('it did not start rsync');
  }

  /** Waits for the head of the response. The caller must destroy it. */
  async download(signal: AbortSignal, timeoutMs: number): Promise<IncomingMessage> {
    return (await this.#request('GET', '', signal, timeoutMs)).response;
  }

  /**
   * Sends a request to the agent of the other node over mutual TLS. Throws if that agent refuses or is not the expected
   * one.
   */
  async #request(method: string, below: string, signal: AbortSignal, timeoutMs = answerMs): Promise<OpenResponse> {
    const { api_port: port, ip: host } = this.#node;
    const { bundlePem: ca, certPem: cert, keyPem: key } = await this.#options.credentials();
    const headers = below === '' ? {} : { connection: 'upgrade', upgrade: 'rsync' };
    // The certificate names a node, not a host.
    const tls = {
      protocol: 'https:',
      ca,
      cert,
      key,
      minVersion: 'TLSv1.3',
      checkServerIdentity: () => undefined,
    } as const;
    const request = { ...tls, host, port, method, path: this.#path + below, headers, signal };
    const open = await openResponse(request, timeoutMs).catch((error: Error) =>
      Promise.reject(this.#unreachable(error.message)),
    );
    const socket = (open.socket ?? open.response.socket).on('error', () => undefined) as TLSSocket;
    const { statusCode: status = 0 } = open.response.on('error', () => undefined);
    const refusal = await whyNotPeer(this.#options, socket, this.name).catch((error: Error) => error.message);
    if (refusal === undefined && status <= 200) return open;
    const text = await readBody(open.response, {
      timeoutMs: refusal === undefined ? answerMs : 0,
      maxAnswerBytes,
    }).catch(() => '');
    socket.destroy();
    throw refusal === undefined ? this.#refusal(status, parseLine(text)[0]?.['message']) : this.#unreachable(refusal);
  }

  #refusal(status: number, peerText: unknown): PhotonError {
    const reason = typeof peerText === 'string' ? plainText(peerText.slice(0, 500)) : 'it gave no reason';
    return status === 409
      ? new PhotonError('conflict', `${this.name} takes no data: ${reason}`)
      : this.#unreachable(reason);
  }

  #unreachable(reason: string): PhotonError {
    const { api_port: port, ip } = this.#node;
    return new PhotonError('api_unreachable', `could not reach ${this.name} at ${ip}, port ${port}: ${reason}`, {
      next: 'The agent retries',
    });
  }
}
