// The HTTP/2 sessions to one endpoint.
// Guarantees: a session serves one caller's connection at a time, so that callers do not affect each other; it passes
// to the client's next connection once the previous one has closed and no request is open; simultaneous requests share
// one new connection.
import type { Socket } from 'node:net';
import type { Connection } from '#http2/connection.ts';
import type { Field } from '#http2/field.ts';
import type { Stream, StreamUser } from '#http2/stream.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import { Session, type SessionOptions } from './session.ts';

export interface SessionsOptions extends Omit<SessionOptions, 'limits' | 'onClose'> {
  connect: () => Promise<Socket>;
}

export interface SessionRequest {
  fields: readonly Field[];
  isEnd: boolean;
  user: StreamUser;
}

/** The sessions of one caller's connection. */
interface Own {
  sessions: Set<Session>;
  opening: Promise<void> | undefined;
}

const maxTries = 3;

export class Sessions {
  readonly #options: SessionsOptions;
  readonly #callers = new Map<Connection, Own>();
  #isRetired = false;

  constructor(options: SessionsOptions) {
    this.#options = options;
  }

  /**
   * Begins a request. Calls `request` once a session is available, which may return undefined to cancel. Throws the
   * errors of connecting.
   */
  async begin(caller: Connection, request: () => SessionRequest | undefined): Promise<Stream | undefined> {
    for (;;) {
      const own = this.#ownOf(caller);
      const session = withRoom(own) ?? this.#inherit(caller, own);
      if (session) {
        const found = request();
        return found && session.begin(found.fields, found.isEnd, found.user);
      }
      own.opening ??= this.#open(caller, own).finally(() => {
        own.opening = undefined;
        this.#forget(caller, own);
      });
      await own.opening;
    }
  }

  retire(): void {
    this.#isRetired = true;
    for (const { sessions } of this.#callers.values()) for (const session of sessions) session.leave();
  }

  #ownOf(caller: Connection): Own {
    const found = this.#callers.get(caller);
    if (found) return found;
    const own: Own = { sessions: new Set(), opening: undefined };
    this.#callers.set(caller, own);
    return own;
  }

  #forget(caller: Connection, own: Own): void {
    if (own.sessions.size === 0 && !own.opening) this.#callers.delete(caller);
  }

  /** Takes over a session of the same client, from a connection that has closed. */
  #inherit({ limits }: Connection, newOwner: Own): Session | undefined {
    for (const [caller, own] of this.#callers) {
      if (!caller.socket.destroyed || caller.limits !== limits) continue;
      const session = [...own.sessions].find((session) => session.isIdle && session.hasRoom && session.canBeInherited);
      if (!session) continue;
      own.sessions.delete(session);
      this.#forget(caller, own);
      newOwner.sessions.add(session);
      return session;
    }
    return undefined;
  }

  async #open({ limits }: Connection, own: Own): Promise<void> {
    let session = await this.#connect(limits);
    // A server that is being replaced may send GOAWAY at once. The next connection reaches its successor.
    for (let tries = 1; !session.hasRoom && tries < maxTries; tries++) session = await this.#connect(limits);
    if (!session.hasRoom) throw new CallFailure('connect_failed', 'the server accepts no requests');
    own.sessions.add(session);
    // The endpoint was removed while it was being connected.
    if (this.#isRetired) setImmediate(() => session.leave());
  }

  /** Opens a connection, and starts an HTTP/2 session on it. */
  async #connect(limits: Connection['limits']): Promise<Session> {
    const { connect, ...options } = this.#options;
    const socket = await connect();
    try {
      const session = await Session.open(socket, { ...options, limits, onClose: (closed) => this.#closed(closed) });
      if (!session.hasRoom) socket.destroy();
      return session;
    } catch (thrown) {
      socket.destroy();
      throw thrown;
    }
  }

  #closed(session: Session): void {
    for (const [caller, own] of this.#callers) if (own.sessions.delete(session)) this.#forget(caller, own);
  }
}

function withRoom({ sessions }: Own): Session | undefined {
  for (const session of sessions) if (session.hasRoom) return session;
  return undefined;
}
