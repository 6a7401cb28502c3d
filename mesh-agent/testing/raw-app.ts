// An app that speaks HTTP/2 frame by frame, for tests. The path of a request selects the response, which may be
// invalid.
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { data, endHeaders, endStream, goaway, headers, settings } from './frames.ts';
import { type Field, fields } from './hpack.ts';
import { type Message, Peer, valueOf } from './peer.ts';

export interface Asked {
  peer: Peer;
  stream: number;
  path: string;
  request: Message;
}

type Answer = (asked: Asked) => Promise<void> | void;

/** What the app received of a request, as `/echo` returns it. */
export interface Echo {
  fields: Field[];
  /** The beginning of the body. */
  body: string;
  bytes: number;
  trailers: Field[] | undefined;
}

/** Longer than any test. */
const patienceMs = 3_600_000;

export const ok = fields([':status', '200']);

/** The response to all other paths. */
async function echo({ peer, stream, request }: Asked): Promise<void> {
  await peer.whole(stream, patienceMs);
  if (!request.ended) return;
  const body = Buffer.concat(request.body);
  const echo = {
    fields: request.fields,
    body: body.toString('latin1', 0, 1000),
    bytes: body.length,
    trailers: request.trailers,
  };
  peer.send(headers(stream, ok, endHeaders));
  await peer.sendBody(stream, Buffer.from(JSON.stringify(echo)));
}

/** By the first part of the path. */
const answers: Record<string, Answer> = {
  held() {},
  /** Reads no more than the first window of a body. */
  stuck({ peer, stream }) {
    peer.unread.add(stream);
  },
  /** Answers before the request has ended. */
  early({ peer, stream }) {
    peer.send(headers(stream, ok, endHeaders), data(stream, 'early', endStream));
  },
  empty({ peer, stream }) {
    peer.send(headers(stream, ok, endHeaders), data(stream, '', endStream));
  },
  /** `/bytes/N` */
  async bytes({ peer, stream, path }) {
    peer.send(headers(stream, ok, endHeaders));
    await peer.sendBody(stream, Buffer.alloc(Number(path.split('/')[2]), 'a'));
  },
};

export class RawApp {
  readonly port: number;
  /** Connections, the first one first. */
  readonly peers: Peer[] = [];
  /** Special responses by path. */
  readonly answers = new Map<string, Answer>();
  readonly close: () => void;
  #greeting = settings();

  private constructor(port: number, close: () => void) {
    this.port = port;
    this.close = close;
  }

  static async listen(): Promise<RawApp> {
    const server = createServer({ allowHalfOpen: true, noDelay: true });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const app: RawApp = new RawApp((server.address() as { port: number }).port, () => {
      server.close();
      for (const peer of app.peers) peer.close();
    });
    server.on('connection', (socket: Socket) => app.#take(new Peer(socket, 'server')));
    return app;
  }

  /** The requests to a path, as received so far. */
  seen(path: string): Message[] {
    return this.peers.flatMap(({ messages }) =>
      [...messages.values()].filter(({ fields }) => valueOf(fields, ':path') === path),
    );
  }

  /** Violations by the sidecar since the last call. */
  takeFaults(): string[] {
    return this.peers.flatMap(({ faults }) => faults.splice(0));
  }

  /** Sends GOAWAY on all connections; new ones begin with this greeting. */
  greetWith(greeting: Buffer): void {
    this.#greeting = greeting;
    for (const peer of this.peers) {
      peer.onRequest = undefined;
      peer.send(goaway(Math.max(0, peer.next - 2)));
    }
  }

  #take(peer: Peer): void {
    this.peers.push(peer);
    peer.send(this.#greeting);
    peer.onRequest = (stream, request) => {
      const path = valueOf(request.fields, ':path') ?? '';
      const answer = this.answers.get(path) ?? answers[path.split('/')[1] ?? ''] ?? echo;
      // The test reports it as a fault.
      void Promise.resolve(answer({ peer, stream, path, request })).catch((thrown: unknown) =>
        peer.faults.push(String(thrown)),
      );
    };
  }
}
