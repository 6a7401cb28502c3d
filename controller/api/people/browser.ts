// Where a request is from and where it was sent, and the session of a browser.
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type BrowserSession, sessionKeyHeader, sessionKeyProtocol } from '#api/people-protocol.ts';
import { isLoopback } from '#model/core/address.ts';
import { remoteOf } from '#platform/net/https-listener.ts';

/** Reads a header that the Caddy on this machine has set. A foreign page can't set one, and no permission depends on it. */
function forwarded({ headers, raw: { socket } }: FastifyRequest, name: string): string | undefined {
  const isOwn = isLoopback(remoteOf(socket)) || socket.remoteAddress === socket.localAddress;
  return isOwn ? headers[name]?.toString().split(',').at(-1)?.trim() : undefined;
}

/** Returns the client's address, for limits and the audit. */
export function addressOf(request: FastifyRequest): string {
  const address = forwarded(request, 'x-forwarded-for');
  return address !== undefined && /^[0-9a-f.:]{2,45}$/.test(address) ? address : remoteOf(request.raw.socket);
}

/** Returns `https://HOST[:PORT]`, as the client states it. */
export function originOf(request: FastifyRequest): string {
  return URL.parse(`https://${forwarded(request, 'x-forwarded-host') ?? request.host}`)?.origin ?? 'https://invalid';
}

/** Hexadecimal digits at the end of a session's secret: half of its random part. */
const keyLength = 32;

/**
 * The session of a browser, in two halves. No script reads the cookie, but an app on another port of the host receives it and can replace
 * it. Only the dashboard's origin has the key.
 */
export class SessionHalves {
  readonly #name: string;

  /** Cookies ignore ports, so the clusters of one machine need different names. */
  constructor(clusterId: string) {
    this.#name = `__Host-session-${clusterId}`;
  }

  /** Returns the secret of the session; undefined unless the request has both halves. */
  read({ cookies, headers }: FastifyRequest): string | undefined {
    const offered = headers['sec-websocket-protocol']?.split(/, */).find((one) => one.startsWith(sessionKeyProtocol));
    const [cookie, key] = [cookies[this.#name], headers[sessionKeyHeader]?.toString() ?? offered?.slice(sessionKeyProtocol.length)];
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
    const attributes = { httpOnly: true, secure: true, path: '/', sameSite: 'strict', maxAge: Math.ceil(lifetimeMs / 1000) } as const;
    void reply.setCookie(this.#name, value, attributes);
  }
}
