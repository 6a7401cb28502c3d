// Accepts connections on this machine, and carries each to a ready instance.
// Guarantees: if an instance does not accept a connection, others are tried before it fails. Connections that failed are reported.
// The caller must: call `close`.
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { carry } from '#platform/net/carry.ts';
import { startListening } from '#platform/net/listen.ts';
import { parseEntry } from '#model/entry.ts';
import { asPhotonError, PhotonError } from '#model/errors.ts';
import type { ServiceInstance } from '#model/generated.ts';
import { prefixOf } from '#model/keys.ts';
import { tunnelPath } from '#api/tunnel-protocol.ts';
import { chooseInstance, isReady } from '#plan/tunnel/choice.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Agents } from '#cli/agents.ts';
import type { Context } from '#cli/context.ts';

/** Without an instance: each ready one of the service. */
export interface Destination {
  service: string;
  instance?: string;
}

export interface ForwarderOptions {
  context: Pick<Context, 'clusterId' | 'signal' | 'terminal'>;
  agents: Pick<Agents, 'channel' | 'read'>;
  /** Has the instances of the service. */
  mirror: Mirror;
  destination: Destination;
}

/** Instances to try for one connection: its client waits. */
const mostTries = 3;

export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #failed = new Set<string>();
  #worked: string | undefined;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Returns the local port. `remote`: undefined for that of the service. Throws `port_taken`. */
  async listen(local: number, remote: number | undefined): Promise<number> {
    const port = await this.#listenAt('127.0.0.1', local, remote);
    await this.#listenAt('::1', port, remote).catch((thrown: unknown) => {
      if (!lacksAddress(thrown)) throw thrown;
    });
    return port;
  }

  /** Throws if no instance can be reached, or its agent refuses the tunnel. */
  async check(remote: number | undefined): Promise<void> {
    const { agents, context } = this.#options;
    await this.#withInstance(({ node_id: node }, path) => agents.read(node, path, context.signal).next(), remote);
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listenAt(host: string, port: number, remote: number | undefined): Promise<number> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => void this.#forward(socket, remote));
    await startListening(server, { host, port }, { where: `${host}:${port}`, next: 'Choose another port, or 0 for any free one' });
    this.#servers.push(server);
    return (server.address() as AddressInfo).port;
  }

  async #forward(socket: Socket, remote: number | undefined): Promise<void> {
    const gone = new AbortController();
    this.#sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      gone.abort();
    });
    try {
      const { agents } = this.#options;
      const channel = await this.#withInstance(({ node_id: node }, path) => agents.channel(node, path, gone.signal), remote, gone.signal);
      await carry(socket, channel);
    } catch (thrown) {
      socket.resetAndDestroy();
      if (!gone.signal.aborted) this.#options.context.terminal.err(`a connection failed: ${asPhotonError(thrown).explain()}\n`);
    }
  }

  /** Uses the best instance that works. */
  async #withInstance<T>(
    use: (instance: ServiceInstance, path: string) => Promise<T>,
    port: number | undefined,
    signal?: AbortSignal,
  ): Promise<T> {
    const tried = new Set<string>();
    let last: unknown;
    while (tried.size < mostTries) {
      const experience = { failed: this.#failed, ...(this.#worked !== undefined && { worked: this.#worked }) };
      const instance = chooseInstance(this.#candidates(), experience, tried);
      if (!instance) break;
      const { instance_id: instanceId, service } = instance;
      tried.add(instanceId);
      try {
        const result = await use(instance, tunnelPath({ service, instanceId, ...(port !== undefined && { port }) }));
        this.#failed.delete(instanceId);
        this.#worked = instanceId;
        return result;
      } catch (thrown) {
        if (signal?.aborted) throw thrown;
        this.#failed.add(instanceId);
        last = thrown;
      }
    }
    throw last ?? this.#noInstance();
  }

  /** An instance that the operator has named is used in any state. */
  #candidates(): ServiceInstance[] {
    const { context, destination, mirror } = this.#options;
    const all = [...mirror.entries(prefixOf(context.clusterId, 'instance', destination.service))].flatMap((kv) => {
      const parsed = parseEntry(context.clusterId, kv);
      return parsed?.ok && parsed.kind === 'instance' ? [parsed.entry.record] : [];
    });
    const { instance } = destination;
    return all.filter((one) => (instance === undefined ? isReady(one) : one.instance_id === instance));
  }

  #noInstance(): PhotonError {
    const { instance, service } = this.#options.destination;
    if (instance !== undefined) return new PhotonError('not_found', `${instance} does not exist any more`);
    return new PhotonError('not_found', `no instance of ${service} is ready`, { next: `To see why: photoncloud-ctl why ${service}` });
  }
}

/** Whether the machine does not have the address, as without IPv6. */
function lacksAddress(thrown: unknown): boolean {
  const { code } = (thrown as PhotonError).cause as NodeJS.ErrnoException;
  return code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT';
}
