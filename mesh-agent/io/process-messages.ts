// Requests between two processes of the mesh agent, one of which has started the other.
// Guarantees: both may ask; a request without an answer, or with an error, resolves to undefined; an answer can be a
// listening socket, from which both processes then accept.
import type { SendHandle } from 'node:child_process';
import type { Socket as DatagramSocket } from 'node:dgram';
import type { Server } from 'node:net';
import { contain } from '#platform/exceptions.ts';

/** A child process, or this process towards its parent. */
export interface End {
  readonly connected: boolean;
  send?(message: object, socket?: SendHandle, options?: object, sent?: (error: Error | null) => void): boolean;
  on(event: 'message', listener: (message: object, socket: unknown) => void): unknown;
  on(event: 'disconnect', listener: () => void): unknown;
}

/** The socket of a server without the server, as Node would start to accept on a received server. */
interface Handle {
  close(): void;
  /** Of a UDP socket. */
  recvStop?(): void;
}

/** A listening socket that one process sends to another. */
export class ListeningSocket {
  readonly handle: Handle;
  /** This process only forwards the socket, and then closes it. */
  readonly #closesAfterSend: boolean;

  constructor(handle: Handle, isPassing: boolean) {
    this.handle = handle;
    this.#closesAfterSend = isPassing;
  }

  static of(server: Server): ListeningSocket {
    return new ListeningSocket(Reflect.get(server, '_handle') as Handle, false);
  }

  static ofDatagrams(socket: DatagramSocket): ListeningSocket {
    return new ListeningSocket(handleOf(socket), false);
  }

  /** Closes this process's copy of a socket that it only forwards. Call once it is sent, or can't be sent. */
  sent(): void {
    if (this.#closesAfterSend) this.handle.close();
  }
}

/** Returns the handle of a UDP socket, which is undocumented, like that of a server. */
function handleOf(socket: DatagramSocket): Handle {
  const state = Object.getOwnPropertySymbols(socket).find(({ description }) => description === 'state symbol');
  return (Reflect.get(socket, state ?? '') as { handle: Handle }).handle;
}

/** Receives no more datagrams, which another process receives. The socket can still send. */
export function stopReceiving(socket: DatagramSocket): void {
  handleOf(socket).recvStop?.();
}

interface Asked {
  id: number;
  question: string;
  args: unknown[];
}

interface Reply {
  answer?: unknown;
}

interface Answered {
  id: number;
  /** Absent if there is no response. */
  reply?: Reply;
}

/** By question. An exception means no response. */
export type Answers = Readonly<Record<string, (...args: never[]) => unknown>>;

/** Opens a request/response channel to another process over Node's IPC. `answers` handles that process's requests. */
export function openLine(end: End, answers: Answers): Line {
  return new Line(end, answers);
}

export type { Line };

class Line {
  readonly #end: End;
  readonly #answers: Answers;
  readonly #waiting = new Map<number, (resolve: Reply | undefined) => void>();
  #nextRequestId = 0;

  constructor(end: End, answers: Answers) {
    this.#end = end;
    this.#answers = answers;
    end.on(
      'message',
      contain('worker', undefined, (message: object, socket: unknown) =>
        'question' in message
          ? this.#handleRequest(message as Asked)
          : this.#resolveRequest(message as Answered, socket as Handle | undefined),
      ),
    );
    end.on('disconnect', () => {
      for (const resolve of this.#waiting.values()) resolve(undefined);
      this.#waiting.clear();
    });
  }

  /** Sends a request to the other process. Resolves to undefined if that disconnects, or if its handler throws. */
  ask(question: string, ...args: unknown[]): Promise<Reply | undefined> {
    if (!this.#end.connected) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const id = this.#nextRequestId++;
      this.#waiting.set(id, resolve);
      this.#end.send?.({ id, question, args }, undefined, {}, (error) =>
        error ? this.#resolveRequest({ id }) : undefined,
      );
    });
  }

  /** Resolves a pending request with its reply, or with the socket that arrived in place of one. */
  #resolveRequest({ id, reply }: Answered, socket?: Handle): void {
    this.#waiting.get(id)?.(socket ? { answer: new ListeningSocket(socket, true) } : reply);
    this.#waiting.delete(id);
  }

  /**
   * Runs the handler for a request of the other process, and sends the result. A listening socket is sent as an IPC
   * handle. If the handler throws, the message has no `reply`.
   */
  async #handleRequest({ id, question, args }: Asked): Promise<void> {
    const reply = await Promise.resolve()
      .then(async () => ({ answer: await this.#answers[question]?.(...(args as never[])) }))
      .catch(() => undefined);
    const socket = reply?.answer instanceof ListeningSocket ? reply.answer : undefined;
    if (!this.#end.connected) return socket?.sent();
    const message: Answered = { id, ...(reply && !socket && { reply }) };
    this.#end.send?.(message, socket?.handle as SendHandle | undefined, {}, () => socket?.sent());
  }
}
