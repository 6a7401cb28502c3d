// A client of etcd's API for tests, with node's own HTTP/2. It returns every field as the server sent it.
// Callers must: call `close`.
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import type { Draft, Message } from '#chainfire/wire/protobuf.ts';
import { encoded } from '#chainfire/wire/protobuf.ts';

/** The server's error, with its text unchanged. */
export interface Status {
  code: number;
  message: string;
}

export class RefusedCall extends Error {
  readonly status: Status;

  constructor(status: Status) {
    super(`${status.code}: ${status.message}`);
    this.status = status;
  }
}

export interface Conversation<Request, Answer> {
  send(request: Draft<Request>): void;
  /** The next response. Rejects with RefusedCall if the server ends the stream. */
  next(): Promise<Answer>;
  end(): void;
  readonly stream: ClientHttp2Stream;
}

export class Client {
  readonly #session: ClientHttp2Session;
  token: string | undefined;

  constructor(url: string, options: { ca?: Buffer; cert?: Buffer; key?: Buffer; localAddress?: string } = {}) {
    this.#session = connect(url, options);
    this.#session.on('error', () => undefined);
  }

  /** Throws RefusedCall. */
  async call<Request, Answer>(
    method: string,
    request: Message<Request>,
    answer: Message<Answer>,
    value: Draft<Request>,
  ): Promise<Answer> {
    const conversation = this.open(method, request, answer);
    conversation.send(value);
    conversation.end();
    return conversation.next();
  }

  open<Request, Answer>(
    method: string,
    request: Message<Request>,
    answer: Message<Answer>,
  ): Conversation<Request, Answer> {
    const token = this.token === undefined ? {} : { token: this.token };
    const path = method.includes('.') ? `/${method}` : `/etcdserverpb.${method}`;
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers', ...token };
    const stream = this.#session.request(headers);
    const answers: Answer[] = [];
    const waiting: { resolve: (answer: Answer) => void; reject: (error: Error) => void }[] = [];
    let over: Error | undefined;
    let parts: Buffer[] = [];
    let held = 0;
    let needed = 5;
    const finish = (error: Error): void => {
      over ??= error;
      for (const { reject } of waiting.splice(0)) reject(over);
    };
    const ended = (fields: Record<string, string | undefined>): void => {
      if (fields['grpc-status'] === undefined) return;
      finish(
        new RefusedCall({
          code: Number(fields['grpc-status']),
          message: decodeURIComponent(fields['grpc-message'] ?? ''),
        }),
      );
    };
    stream.on('response', ended);
    stream.on('trailers', ended);
    stream.on('error', finish);
    stream.on('close', () => finish(new Error('the stream is closed')));
    stream.on('data', (bytes: Buffer) => {
      parts.push(bytes);
      held += bytes.length;
      while (held >= needed) {
        const all = parts.length === 1 && parts[0] ? parts[0] : Buffer.concat(parts);
        parts = [all];
        needed = 5 + all.readUInt32BE(1);
        if (held < needed) return;
        const message = answer.decode(all.subarray(5, needed));
        parts = [all.subarray(needed)];
        held -= needed;
        needed = 5;
        const first = waiting.shift();
        if (first) first.resolve(message);
        else answers.push(message);
      }
    });
    return {
      stream,
      send: (value) => {
        const body = encoded(request, value);
        const prefix = Buffer.alloc(5);
        prefix.writeUInt32BE(body.length, 1);
        stream.write(Buffer.concat([prefix, body]));
      },
      next: () => {
        const first = answers.shift();
        if (first) return Promise.resolve(first);
        return over ? Promise.reject(over) : new Promise((resolve, reject) => waiting.push({ resolve, reject }));
      },
      end: () => void stream.end(),
    };
  }

  /** Lets the process end while the connection is open. */
  unref(): void {
    this.#session.unref();
  }

  /** Closes the connection when the open calls are answered. */
  leave(): void {
    this.#session.close();
  }

  close(): void {
    this.#session.destroy();
  }
}
