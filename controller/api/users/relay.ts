// Passes requests of users on to the agents of nodes, for those who can't reach the nodes themselves.
// Guarantees: an agent gets only what `identityFor` has allowed, and sees the user's name. Reads no faster than the
// user. A node chooses only the text of its answer: a browser shows it as data, never as a page.
import type { IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { requestUpgrade } from '#api/agent-client.ts';
import { deletionMs, parseRelayPath } from '#api/agent-protocol.ts';
import { sessionKeyProtocol } from '#api/user-protocol.ts';
import { findAgent } from '#api/find-agent.ts';
import { type ClientIdentity, registerClient } from '#api/clients/register.ts';

export type RelayOptions = ClusterPorts;

interface Identity {
  made: Promise<ClientIdentity>;
  /** Open requests. An agent ends them if their certificate is no longer listed. */
  uses: Set<AbortSignal>;
  idle?: Timer;
}

const lines = 'application/x-ndjson';
const idleMs = 600_000;

export class AgentRelay {
  readonly #options: RelayOptions;
  /** This controller's own certificates for users, by name. */
  readonly #identities = new Map<string, Identity>();

  constructor(options: RelayOptions) {
    this.#options = options;
  }

  async close(): Promise<void> {
    for (const name of this.#identities.keys()) await this.#end(name);
  }

  /** Relays a request to an agent, if `identityFor` allows its path. Throws only before the response begins. */
  async pass(
    { headers, method, url = '' }: IncomingMessage,
    response: ServerResponse,
    identityFor: (path: string, node: string) => Promise<ClientIdentity>,
  ): Promise<void> {
    const asked = method === 'GET' || method === 'DELETE' ? parseRelayPath(url) : undefined;
    if (!asked)
      throw new PhotonError('not_found', 'known: GET and DELETE /v1/nodes/ID/… with a request that agents answer');
    const clientLeft = new AbortController();
    response.once('close', () => clientLeft.abort());
    const clientIdentity = await identityFor(asked.path, asked.nodeId);
    const server = await findAgent(this.#options, asked.nodeId, this.#options.clock.now());
    const { response: answer, socket } = await requestUpgrade(
      {
        server,
        own: clientIdentity,
        path: asked.path,
        signal: clientLeft.signal,
        ...(method === 'DELETE' && { method, answerMs: deletionMs }),
      },
      upgradeOf(headers),
    );
    if (socket) return connectBoth(response, answer, socket);
    const type = [lines, 'application/json'].find((type) => type === answer.headers['content-type']) ?? 'text/plain';
    response.writeHead(answer.statusCode ?? 502, {
      'content-type': type,
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    });
    response.flushHeaders();
    // A response that ends early must not look complete.
    await pipeline(answer, response).catch(() => response.destroy());
  }

  /**
   * Returns the certificate with which this controller asks agents for a user. It stays listed until minutes after the
   * last `signal`.
   */
  identityOf(name: string, signal: AbortSignal): Promise<ClientIdentity> {
    const identity = this.#identities.get(name) ?? {
      made: registerClient({ ...this.#options, user: name }),
      uses: new Set(),
    };
    if (!this.#identities.has(name)) identity.made.catch(() => this.#end(name));
    this.#identities.set(name, identity);
    identity.idle?.cancel();
    const release = (): void => {
      identity.uses.delete(signal);
      if (identity.uses.size === 0 && this.#identities.get(name) === identity)
        identity.idle = this.#options.clock.after(idleMs, () => void this.#end(name));
    };
    if (signal.aborted) release();
    else if (!identity.uses.has(signal)) {
      identity.uses.add(signal);
      signal.addEventListener('abort', release);
    }
    return identity.made;
  }

  async #end(name: string): Promise<void> {
    const identity = this.#identities.get(name);
    this.#identities.delete(name);
    identity?.idle?.cancel();
    await identity?.made.then((identity) => identity.close()).catch(() => undefined);
  }
}

/**
 * Returns the headers with which a client requests another protocol, and a server grants it. No node gets the key of a
 * session.
 */
function upgradeOf(headers: IncomingHttpHeaders): OutgoingHttpHeaders {
  if (headers.upgrade === undefined) return {};
  const webSocketHeaders = Object.entries(headers).filter(([name]) => name.startsWith('sec-websocket-'));
  const { 'sec-websocket-protocol': offered = '', ...others } = Object.fromEntries(
    webSocketHeaders,
  ) as IncomingHttpHeaders;
  const protocols = offered
    .split(/, */)
    .filter((protocol) => protocol !== '' && !protocol.startsWith(sessionKeyProtocol));
  const protocol = protocols.length > 0 && { 'sec-websocket-protocol': protocols.join(', ') };
  return { connection: 'upgrade', upgrade: headers.upgrade, ...others, ...protocol };
}

/** Connects the user with the agent, which has granted the change of the protocol. */
async function connectBoth(
  { socket: userSocket }: ServerResponse,
  { headers }: IncomingMessage,
  agent: Duplex,
): Promise<void> {
  if (!userSocket) return void agent.destroy();
  // The pipeline adds several, as it begins and ends here.
  userSocket.setMaxListeners(20);
  const granted = Object.entries(upgradeOf(headers)).map(([name, value]) => `${name}: ${String(value)}\r\n`);
  userSocket.write(`HTTP/1.1 101 Switching Protocols\r\n${granted.join('')}\r\n`);
  await pipeline(userSocket, agent, userSocket).catch(() => undefined);
}
