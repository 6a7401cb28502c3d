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
interface SessionGroup {
  sessions: Set<Session>;
  opening: Promise<void> | undefined;
}

const maxTries = 3;

export class Sessions {
  readonly #options: SessionsOptions;
  readonly #callers = new Map<Connection, SessionGroup>();
  #isRetired = false;

  constructor(options: SessionsOptions) {
    this.#options = options;
  }

  /**
   * Opens a stream for a request on a session that belongs to the caller's connection. If none has room, it takes over
   * an unused session or connects; simultaneous requests share that attempt. `request` is called once a session is
   * available, and may return undefined to cancel, which is then the result. Throws the errors of connecting.
   */
  async begin(caller: Connection, request: () => SessionRequest | undefined): Promise<Stream | undefined> {
    for (;;) {
      const group = this.#groupOf(caller);
      const session = withRoom(group) ?? this.#inherit(caller, group);
      if (session) {
        const prepared = request();
        return prepared && session.begin(prepared.fields, prepared.isEnd, prepared.user);
      }
      group.opening ??= this.#open(caller, group).finally(() => {
        group.opening = undefined;
        this.#forgetIfEmpty(caller, group);
      });
      await group.opening;
    }
  }

  retire(): void {
    this.#isRetired = true;
    for (const { sessions } of this.#callers.values()) for (const session of sessions) session.leave();
  }

  #groupOf(caller: Connection): SessionGroup {
    const found = this.#callers.get(caller);
    if (found) return found;
    const group: SessionGroup = { sessions: new Set(), opening: undefined };
    this.#callers.set(caller, group);
    return group;
  }

  #forgetIfEmpty(caller: Connection, group: SessionGroup): void {
    if (group.sessions.size === 0 && !group.opening) this.#callers.delete(caller);
  }

  /**
   * Moves an idle session from a closed connection of the same client to `newOwner`, and returns it, if there is one.
   * The connections of one client are recognized by sharing the same `limits` object.
   */
  #inherit({ limits }: Connection, newOwner: SessionGroup): Session | undefined {
    for (const [caller, group] of this.#callers) {
      if (!caller.socket.destroyed || caller.limits !== limits) continue;
      const session = [...group.sessions].find(
        (session) => session.isIdle && session.hasRoom && session.canBeInherited,
      );
      if (!session) continue;
      group.sessions.delete(session);
      this.#forgetIfEmpty(caller, group);
      newOwner.sessions.add(session);
      return session;
    }
    return undefined;
  }

  /**
   * Connects a new session and adds it to the group. Throws CallFailure if `maxTries` sessions in a row accept no
   * requests.
   */
  async #open({ limits }: Connection, group: SessionGroup): Promise<void> {
    let session = await this.#connect(limits);
    // A server that is being replaced may send GOAWAY at once. The next connection reaches its successor.
    for (let tries = 1; !session.hasRoom && tries < maxTries; tries++) session = await this.#connect(limits);
    if (!session.hasRoom) throw new CallFailure('connect_failed', 'the server accepts no requests');
    group.sessions.add(session);
    // The endpoint was removed while it was being connected.
    if (this.#isRetired) setImmediate(() => session.leave());
  }

  /**
   * Opens a connection, and starts an HTTP/2 session on it. A session that accepts no requests is returned with its
   * socket destroyed.
   */
  async #connect(limits: Connection['limits']): Promise<Session> {
    const { connect, ...options } = this.#options;
    const socket = await connect();
    try {
      const session = await Session.open(socket, {
        ...options,
        limits,
        onClose: (closed) => this.#removeSession(closed),
      });
      if (!session.hasRoom) socket.destroy();
      return session;
    } catch (thrown) {
      socket.destroy();
      throw thrown;
    }
  }

  #removeSession(session: Session): void {
    for (const [caller, group] of this.#callers) if (group.sessions.delete(session)) this.#forgetIfEmpty(caller, group);
  }
}

function withRoom({ sessions }: SessionGroup): Session | undefined {
  for (const session of sessions) if (session.hasRoom) return session;
  return undefined;
}
