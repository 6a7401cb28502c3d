// A TCP proxy that simulates network faults.
// Guarantees: delays bytes, holds them, or loses them with their connection; never changes or reorders them.
// Callers must: call `close`.
import { createServer, connect, type Server, type Socket } from 'node:net';

/** `pass`: forwards data. `held`: keeps it until the next `pass`, or loses it with the connection. */
type Flow = 'pass' | 'held';

export interface FaultyProxy {
  readonly port: number;
  /** `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  readonly connections: number;
  /** Delay of each chunk, in each direction. */
  delayMs: number;
  /** Resets all connections. Held data is lost. */
  cut(): void;
  /** While refused, resets existing and new connections. */
  refuse(refused: boolean): void;
  /** While half-open, keeps and accepts connections, but forwards nothing. */
  halfOpen(open: boolean): void;
  /** While held, forwards requests, but no responses. */
  holdAnswers(held: boolean): void;
  close(): Promise<void>;
}

/** `target`: `http://host:port`. */
export async function startFaultyProxy(target: string): Promise<FaultyProxy> {
  const { hostname, port } = new URL(target);
  const proxy = new Proxy(hostname, Number(port));
  await proxy.listen();
  return proxy;
}

class Proxy implements FaultyProxy {
  delayMs = 0;
  readonly #host: string;
  readonly #targetPort: number;
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  #refused = false;
  #requests: Flow = 'pass';
  #answers: Flow = 'pass';

  constructor(host: string, port: number) {
    this.#host = host;
    this.#targetPort = port;
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#accept(client));
  }

  get port(): number {
    return (this.#server.address() as { port: number }).port;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  get connections(): number {
    return this.#pairs.size;
  }

  listen(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(0, '127.0.0.1', resolve);
    });
  }

  cut(): void {
    for (const pair of this.#pairs) pair.cut();
  }

  refuse(refused: boolean): void {
    this.#refused = refused;
    if (refused) this.cut();
  }

  halfOpen(open: boolean): void {
    this.#set(open ? 'held' : 'pass', open ? 'held' : 'pass');
  }

  holdAnswers(held: boolean): void {
    this.#set('pass', held ? 'held' : 'pass');
  }

  async close(): Promise<void> {
    this.refuse(true);
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  #set(requests: Flow, answers: Flow): void {
    this.#requests = requests;
    this.#answers = answers;
    for (const pair of this.#pairs) pair.set(requests, answers);
  }

  #accept(client: Socket): void {
    if (this.#refused) {
      client.on('error', () => {});
      client.resetAndDestroy();
      return;
    }
    const server = connect({ host: this.#host, port: this.#targetPort, allowHalfOpen: true, noDelay: true });
    const delay = (): number => this.delayMs;
    const pair = new Pair(client, server, delay, () => this.#pairs.delete(pair));
    this.#pairs.add(pair);
    pair.set(this.#requests, this.#answers);
  }
}

/** Both directions of one connection. */
class Pair {
  readonly #requests: Pipe;
  readonly #answers: Pipe;
  readonly #onClosed: () => void;

  constructor(client: Socket, server: Socket, delay: () => number, onClosed: () => void) {
    this.#requests = new Pipe(client, server, delay, () => this.cut());
    this.#answers = new Pipe(server, client, delay, () => this.cut());
    this.#onClosed = onClosed;
  }

  set(requests: Flow, answers: Flow): void {
    this.#requests.set(requests);
    this.#answers.set(answers);
  }

  cut(): void {
    this.#requests.cut();
    this.#answers.cut();
    this.#onClosed();
  }
}

/** One direction. */
class Pipe {
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #delay: () => number;
  readonly #waiting: (() => void)[] = [];
  #flow: Flow = 'pass';

  constructor(from: Socket, to: Socket, delay: () => number, onBroken: () => void) {
    this.#from = from;
    this.#to = to;
    this.#delay = delay;
    from.on('data', (chunk) => this.#later(() => to.write(chunk)));
    from.on('end', () => this.#later(() => to.end()));
    from.on('error', onBroken);
    from.on('close', onBroken);
  }

  set(flow: Flow): void {
    this.#flow = flow;
    this.#drain();
  }

  cut(): void {
    this.#waiting.length = 0;
    // While a socket sends its end, a reset fails with EINVAL, and the process then never exits.
    if (this.#from.writableEnded && !this.#from.writableFinished) this.#from.destroy();
    else if (!this.#from.destroyed) this.#from.resetAndDestroy();
  }

  /** Each timer delivers the oldest chunk, so that a shorter delay never changes the order. */
  #later(deliver: () => void): void {
    this.#waiting.push(deliver);
    const delayMs = this.#delay();
    if (delayMs > 0) setTimeout(() => this.#next(), delayMs);
    else this.#drain();
  }

  #next(): void {
    if (this.#flow === 'held' || this.#to.destroyed) return;
    this.#waiting.shift()?.();
  }

  #drain(): void {
    if (this.#flow === 'held' || this.#to.destroyed) return;
    for (const deliver of this.#waiting.splice(0)) deliver();
  }
}
