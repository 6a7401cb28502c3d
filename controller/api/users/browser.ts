// Where a request is from and where it was sent, and the session of a browser.
import { timingSafeEqual } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type BrowserSession, sessionKeyHeader, sessionKeyProtocol } from '#api/user-protocol.ts';
import { isLoopback } from '#model/core/address.ts';
import { proxyKeyHeader } from '#plan/ingress/node/dashboard.ts';
import { remoteOf } from '#platform/net/https-listener.ts';

const throughCaddy = new WeakSet<FastifyRequest>();

/**
 * Returns a hook for `onRequest` that recognizes the requests of the Caddy on this machine. `readKey`: returns that
 * Caddy's key.
 */
export function recognizeCaddy(readKey: () => Promise<Buffer>): (request: FastifyRequest) => Promise<void> {
  let key: Buffer | undefined;
  const isKey = (candidate: Buffer): boolean => candidate.length === key?.length && timingSafeEqual(candidate, key);
  return async (request) => {
    const { socket } = request.raw;
    const sentKey = Buffer.from(request.headers[proxyKeyHeader.toLowerCase()]?.toString() ?? '');
    if (sentKey.length === 0 || !(isLoopback(remoteOf(socket)) || socket.remoteAddress === socket.localAddress)) return;
    // A sealed cluster has no key, and must still accept tokens and links.
    if (!isKey(sentKey)) key = await readKey().catch(() => key);
    if (isKey(sentKey)) throughCaddy.add(request);
  };
}

/**
 * Returns the client's address, for limits and the audit log. Only the Caddy on this machine can state another than its
 * own.
 */
export function addressOf(request: FastifyRequest): string {
  const stated = throughCaddy.has(request)
    ? request.headers['x-forwarded-for']?.toString().split(',').at(-1)?.trim()
    : undefined;
  return stated !== undefined && /^[0-9a-f.:]{2,45}$/.test(stated) ? stated : remoteOf(request.raw.socket);
}

/** Returns `https://HOST[:PORT]`, as the client states it. */
export function originOf({ host }: FastifyRequest): string {
  return URL.parse(`https://${host}`)?.origin ?? 'https://invalid';
}

/** Hexadecimal digits at the end of a session's secret: half of its random part. */
const keyLength = 32;

/**
 * The session of a browser, in two halves. No script reads the cookie, but an app on another port of the host receives
 * it and can replace it. Only the dashboard's origin has the key.
 */
export class SessionHalves {
  readonly #name: string;

  /** Cookies ignore ports, so the clusters of one machine need different names. */
  constructor(clusterId: string) {
    this.#name = `__Host-session-${clusterId}`;
  }

  /** Returns the secret of the session; undefined unless the request has both halves. */
  read({ cookies, headers }: FastifyRequest): string | undefined {
    const offered = headers['sec-websocket-protocol']
      ?.split(/, */)
      .find((protocol) => protocol.startsWith(sessionKeyProtocol));
    const cookie = cookies[this.#name];
    const key = headers[sessionKeyHeader]?.toString() ?? offered?.slice(sessionKeyProtocol.length);
    return cookie && key?.length === keyLength ? cookie + key : undefined;
  }

  /** Sets the cookie, and returns the key for the body of the response. */
  give(reply: FastifyReply, secret: string, lifetimeMs: number): BrowserSession {
    this.#setCookie(reply, secret.slice(0, -keyLength), lifetimeMs);
    return { key: secret.slice(-keyLength) };
  }

  clear(reply: FastifyReply): void {
    this.#setCookie(reply, '', 0);
  }

  #setCookie(reply: FastifyReply, value: string, lifetimeMs: number): void {
    const attributes = {
      httpOnly: true,
      secure: true,
      path: '/',
      sameSite: 'strict',
      maxAge: Math.ceil(lifetimeMs / 1000),
    } as const;
    void reply.setCookie(this.#name, value, attributes);
  }
}
