// Accepts connections on this machine, and carries each through a tunnel.
// Guarantees: connections that failed are reported.
// The caller must: call `close`.
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { carry } from '#platform/net/carry.ts';
import { startListening } from '#platform/net/listen.ts';
import { asPhotonError, type PhotonError } from '#model/core/errors.ts';
import type { Tunnels } from '#ops/network/tunnels.ts';

export class Forwarder {
  readonly #tunnels: Tunnels<WebSocket>;
  readonly #printError: (text: string) => void;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(tunnels: Tunnels<WebSocket>, printError: (text: string) => void) {
    this.#tunnels = tunnels;
    this.#printError = printError;
  }

  /** Returns the local port. `remote`: undefined for that of the service. Throws `port_taken`. */
  async listen(local: number, remote: number | undefined): Promise<number> {
    const port = await this.#listenAt('127.0.0.1', local, remote);
    await this.#listenAt('::1', port, remote).catch((thrown: unknown) => {
      if (!lacksAddress(thrown)) throw thrown;
    });
    return port;
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listenAt(host: string, port: number, remote: number | undefined): Promise<number> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => void this.#forward(socket, remote));
    await startListening(
      server,
      { host, port },
      { where: `${host}:${port}`, next: 'Choose another port, or 0 for any free one' },
    );
    this.#servers.push(server);
    return (server.address() as AddressInfo).port;
  }

  /** Carries a local connection through a new tunnel. After a failure, it resets the connection and prints why. */
  async #forward(socket: Socket, remote: number | undefined): Promise<void> {
    const gone = new AbortController();
    this.#sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      gone.abort();
    });
    try {
      await carry(socket, await this.#tunnels.open(remote, gone.signal));
    } catch (thrown) {
      socket.resetAndDestroy();
      if (!gone.signal.aborted) this.#printError(`a connection failed: ${asPhotonError(thrown).explain()}\n`);
    }
  }
}

/** Checks whether the machine does not have the address, as without IPv6. */
function lacksAddress(thrown: unknown): boolean {
  const { code } = (thrown as PhotonError).cause as NodeJS.ErrnoException;
  return code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT';
}
