// gRPC over HTTP/2: methods by path, messages in their frames, errors as trailers.
// Guarantees: a message above the limit is refused before it is received completely; if a method throws an error
// without a status, the client gets `internal` and the error is logged; a canceled call gets no response.
import type { Socket } from 'node:net';
import { codes, refused, StatusError } from '#chainfire/data/errors.ts';
import { type Field, valueOf } from '#http2/field.ts';
import { begin, end, fail, LongAnswer, type Pages, send, sendLong, sendPage } from './answers.ts';
import { type Call, type CallUser, ClientCalls } from './calls.ts';
import { type Client, type ClientLimits, Clients } from './clients.ts';
import { type Draft, type Message, WireError } from './wire/protobuf.ts';

/** The sender of a call, from its connection and metadata. */
export interface Caller {
  token: string | undefined;
  /** Names in the client's certificate, if it presented a trusted one: the common name, then its URIs. */
  certificateNames: readonly string[];
  client: Client;
}

/** The responses of a streaming method. */
export interface Answers<T> {
  /** Bytes that the client has not read yet. */
  readonly waitingBytes: number;
  send(answer: Draft<T>): void;
  end(): void;
  fail(thrown: unknown): void;
}

export interface Listener<T> {
  onMessage(request: T): void;
  /** The client sends no more requests but still reads responses. */
  onEnd?(): void;
  /** The client no longer reads. */
  onGone?(): void;
  onDrain?(): void;
}

export interface Method {
  open(call: Call, caller: Caller, failed: (thrown: unknown) => StatusError): CallUser;
}

/** The limit of one message: etcd's limit for a request, plus room for the fields around it. */
export const maxMessageBytes = 1_572_864 + 524_288;
/**
 * Several times what a transaction of 2,048 operations needs. A million empty operations would block the server for a
 * second.
 */
const maxTokens = 200_000;
const prefixLength = 5;

// ---------------------------------------------------------------- messages

/** Assembles messages from received chunks. Throws StatusError. */
class MessageReader {
  #parts: Buffer[] = [];
  #length = 0;
  /** The number of bytes needed before something can be read. */
  #needed = prefixLength;

  /** Bytes of the incomplete message. */
  get length(): number {
    return this.#length;
  }

  /** Takes the next bytes of a gRPC stream, and yields the messages that are complete. */
  *read(bytes: Buffer): Generator<Buffer> {
    this.#parts.push(bytes);
    this.#length += bytes.length;
    while (this.#length >= this.#needed) {
      const [first = bytes] = this.#parts;
      const all = this.#parts.length === 1 ? first : Buffer.concat(this.#parts);
      this.#needed = prefixLength + sizeOf(all);
      this.#parts = [all];
      if (all.length < this.#needed) return;
      const rest = all.subarray(this.#needed);
      const message = all.subarray(prefixLength, this.#needed);
      this.#parts = rest.length > 0 ? [rest] : [];
      this.#length = rest.length;
      this.#needed = prefixLength;
      yield message;
    }
  }
}

/** Reads the message length from gRPC's 5-byte prefix. Throws if the message is compressed or too large. */
function sizeOf(bytes: Buffer): number {
  if (bytes[0] !== 0) throw new StatusError(codes.unimplemented, 'grpc: compressed messages are not taken');
  const size = bytes.readUInt32BE(1);
  if (size <= maxMessageBytes) return size;
  throw new StatusError(
    codes.resourceExhausted,
    `grpc: received message larger than max (${size} vs. ${maxMessageBytes})`,
  );
}

function decoded<T>(type: Message<T>, bytes: Buffer): T {
  try {
    return type.decode(bytes, maxTokens);
  } catch (thrown) {
    if (thrown instanceof WireError)
      throw new StatusError(codes.internal, `grpc: error unmarshalling request: ${thrown.message}`);
    throw thrown;
  }
}

// ---------------------------------------------------------------- methods

type Made<Answer> = Draft<Answer> | LongAnswer<Answer>;

/** Returns a gRPC method with one request and one response. `run` gets the length of the request as `bytes`. */
export function unary<Request, Answer>(
  request: Message<Request>,
  answer: Message<Answer>,
  run: (request: Request, caller: Caller, bytes: number) => Made<Answer> | Promise<Made<Answer>>,
): Method {
  return {
    open: (call, caller, failed) => {
      const reader = new MessageReader();
      let lastMessage: Buffer | undefined;
      const refuse = (thrown: unknown): void => fail(call, failed(thrown));
      const respond = (value: Made<Answer>): void => {
        if (value instanceof LongAnswer) return call.queueLong(() => sendLong(call, answer, value, failed));
        begin(call);
        send(call, answer, value);
        end(call);
      };
      return {
        onData: (bytes) => {
          try {
            for (const message of reader.read(bytes)) lastMessage = message;
          } catch (thrown) {
            refuse(thrown);
          }
        },
        onEnd: () => {
          try {
            if (!lastMessage) throw new StatusError(codes.internal, 'grpc: the request has no message');
            const value = run(decoded(request, lastMessage), caller, lastMessage.length);
            if (value instanceof Promise) value.then(respond, refuse);
            else respond(value);
          } catch (thrown) {
            refuse(thrown);
          }
        },
        onGone: () => undefined,
      };
    },
  };
}

/**
 * Returns a gRPC method with a stream in each direction. `run` gets the sender of responses, and returns the listener
 * for requests. An exception of the listener, or the server's stop, ends the call with an error.
 */
export function streaming<Request, Answer>(
  request: Message<Request>,
  answer: Message<Answer>,
  run: (answers: Answers<Answer>, caller: Caller) => Listener<Request>,
): Method {
  return {
    open: (call, caller, failed) => {
      const reader = new MessageReader();
      const abort = (thrown: unknown): void => {
        listener.onGone?.();
        // The client may still send requests until it has read the status.
        call.user = undefined;
        fail(call, failed(thrown), true);
      };
      begin(call);
      const listener = run(
        {
          get waitingBytes() {
            return call.waitingBytes;
          },
          send: (value) => send(call, answer, value),
          end: () => end(call),
          fail: abort,
        },
        caller,
      );
      return {
        onData: (bytes) => {
          try {
            for (const message of reader.read(bytes)) listener.onMessage(decoded(request, message));
            call.keep(reader.length);
          } catch (thrown) {
            abort(thrown);
          }
        },
        onEnd: () => listener.onEnd?.(),
        onGone: () => listener.onGone?.(),
        onStop: () => abort(refused('stopped')),
        ...(listener.onDrain && { onDrain: () => listener.onDrain?.() }),
      };
    },
  };
}

// ---------------------------------------------------------------- connections

export interface GrpcOptions {
  methods: ReadonlyMap<string, Method>;
  /** Answers requests that are not gRPC. */
  pages?: Pages;
  limits?: Partial<ClientLimits>;
  /** Called if a method throws an error without a status. */
  onFault(path: string, thrown: unknown): void;
}

export class GrpcServer {
  readonly #options: GrpcOptions;
  readonly #connections = new Set<ClientCalls>();
  readonly #clients: Clients;

  constructor(options: GrpcOptions) {
    this.#options = options;
    this.#clients = new Clients(options.limits);
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Serves gRPC on a new connection, unless its client has too many. `certificateNames` are those in the client's
   * certificate.
   */
  take(socket: Socket, certificateNames: readonly string[]): void {
    const connected = this.#clients.connect(socket.remoteAddress ?? '', certificateNames);
    if (!connected) return void socket.destroy();
    const { client, leave } = connected;
    const calls: ClientCalls = new ClientCalls(socket, client, {
      onCall: (call, fields) => this.#begin(call, fields, { certificateNames, client }),
      onClose: () => {
        this.#connections.delete(calls);
        leave();
      },
    });
    this.#connections.add(calls);
  }

  /** Waits up to `withinMs` for the open requests to finish. */
  async close(withinMs: number): Promise<void> {
    for (const calls of this.#connections) calls.leave();
    const until = performance.now() + withinMs;
    while (this.#connections.size > 0 && performance.now() < until)
      await new Promise((resolve) => setTimeout(resolve, 20));
    for (const calls of this.#connections) calls.destroy();
  }

  /** Hands a new request to its gRPC method or to the HTTP pages, unless its client has too many open requests. */
  #begin(call: Call, fields: readonly Field[], from: Omit<Caller, 'token'>): void {
    if (from.client.requests > from.client.limits.count) return fail(call, refused('too_many_requests'));
    const path = valueOf(fields, ':path') ?? '';
    const method = this.#options.methods.get(path);
    const { pages } = this.#options;
    const isGrpc = method !== undefined || valueOf(fields, 'content-type')?.startsWith('application/grpc');
    if (pages && !isGrpc)
      return void pages(valueOf(fields, ':method') ?? '', path).then((page) => sendPage(call, page));
    if (!method) return fail(call, new StatusError(codes.unimplemented, `unknown method ${path}`));
    const caller = { token: valueOf(fields, 'token') ?? valueOf(fields, 'authorization'), ...from };
    call.user = method.open(call, caller, (thrown) => {
      if (thrown instanceof StatusError) return thrown;
      this.#options.onFault(path, thrown);
      return new StatusError(codes.internal, 'the request failed inside the server; its log has the cause');
    });
  }
}
