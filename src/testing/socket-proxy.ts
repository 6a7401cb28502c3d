// A proxy of a Docker socket for the agents in tests, as operators may run one.
// Guarantees: refuses each request that docs/guides/docker-socket-proxy.md does not list, and reports it. Passes all
// others unchanged, with back-pressure, half-closed connections and no time limits.
// Callers must: call `close`.
import { Agent, createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { usedApi } from '#agent/drivers/docker/testing/used-api.ts';
import { familyOf } from '#agent/drivers/docker/api/errors.ts';

export interface SocketProxy {
  /** Throws if the proxy has refused a request. */
  close(): Promise<void>;
}

export async function startSocketProxy(engineSocket: string, socketPath: string): Promise<SocketProxy> {
  const proxy = new Proxy(engineSocket);
  await proxy.listen(socketPath);
  return proxy;
}

class Proxy implements SocketProxy {
  readonly #engineSocket: string;
  readonly #connections = new Agent({ keepAlive: true });
  readonly #server: Server;
  readonly #clients = new Set<Socket>();
  readonly #refused = new Set<string>();

  constructor(engineSocket: string) {
    this.#engineSocket = engineSocket;
    // The engine closes no idle connection. A client could lose a request if the proxy did.
    this.#server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (incoming, outgoing) =>
      this.#pass(incoming, outgoing),
    );
    this.#server.on('upgrade', (incoming: IncomingMessage, client: Socket, head: Buffer) =>
      this.#hijack(incoming, client, head),
    );
    this.#server.on('connection', (client: Socket) => {
      client.unref();
      this.#clients.add(client);
      client.once('close', () => this.#clients.delete(client));
    });
  }

  listen(socketPath: string): Promise<void> {
    this.#server.unref();
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(socketPath, resolve);
    });
  }

  async close(): Promise<void> {
    this.#server.close();
    for (const client of this.#clients) client.destroy();
    this.#connections.destroy();
    if (this.#refused.size > 0) throw new Error([...this.#refused].join('\n'));
  }

  #admits({ method = '', url = '' }: IncomingMessage): boolean {
    const family = familyOf({ path: url });
    if (usedApi[family]?.includes(method)) return true;
    const refused = `an agent sent ${method} ${url} to Docker, but docs/guides/docker-socket-proxy.md does not list ${family} with ${method}: add it there and to usedApi, or do without it`;
    if (!this.#refused.has(refused)) process.stderr.write(`${refused}\n`);
    this.#refused.add(refused);
    return false;
  }

  #pass(incoming: IncomingMessage, outgoing: ServerResponse): void {
    if (!this.#admits(incoming)) return void outgoing.writeHead(403).end('Forbidden\n');
    const { method, rawHeaders: headers, url: path } = incoming;
    const asked = request({ socketPath: this.#engineSocket, agent: this.#connections, method, path, headers });
    asked.once('response', (answer) => {
      outgoing.sendDate = false;
      outgoing.writeHead(answer.statusCode ?? 502, answer.statusMessage, answer.rawHeaders);
      // A stream of events may have no content for minutes.
      if (answer.headers['content-length'] === undefined) outgoing.flushHeaders();
      answer.once('error', () => outgoing.destroy()).pipe(outgoing);
    });
    asked.once('error', () => {
      if (outgoing.headersSent) outgoing.destroy();
      else outgoing.writeHead(503).end('Service Unavailable\n');
    });
    outgoing.once('close', () => {
      if (!outgoing.writableFinished) asked.destroy();
    });
    incoming.pipe(asked);
  }

  /** The engine uses the connection for the input and output of a container. */
  #hijack(incoming: IncomingMessage, client: Socket, head: Buffer): void {
    if (!this.#admits(incoming)) return void client.end('HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n');
    const engine = connect({ path: this.#engineSocket, allowHalfOpen: true });
    const { method, rawHeaders, url } = incoming;
    const lines = rawHeaders.flatMap((name, at) => (at % 2 === 0 ? [`${name}: ${rawHeaders[at + 1]}`] : []));
    engine.write(`${method} ${url} HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n`);
    engine.write(head);
    for (const side of [client, engine]) side.on('error', () => undefined);
    pipeline(client, engine, () => undefined);
    pipeline(engine, client, () => undefined);
  }
}
