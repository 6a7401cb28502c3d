// Where a request is from and where it was sent, and the cookies of a browser.
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isLoopback } from '#model/address.ts';
import { remoteOf } from '#platform/net/https-listener.ts';

/** A header of the Caddy on this machine. A foreign page can't set one, and no permission depends on it. */
function forwarded({ headers, raw: { socket } }: FastifyRequest, name: string): string | undefined {
  const isOwn = isLoopback(remoteOf(socket)) || socket.remoteAddress === socket.localAddress;
  return isOwn ? headers[name]?.toString().split(',').at(-1)?.trim() : undefined;
}

/** The client's address, for limits and the audit. */
export function addressOf(request: FastifyRequest): string {
  const address = forwarded(request, 'x-forwarded-for');
  return address !== undefined && /^[0-9a-f.:]{2,45}$/.test(address) ? address : remoteOf(request.raw.socket);
}

/** `https://HOST[:PORT]`, as the client states it. */
export function originOf(request: FastifyRequest): string {
  return URL.parse(`https://${forwarded(request, 'x-forwarded-host') ?? request.host}`)?.origin ?? 'https://invalid';
}

/** A cookie that no script reads, and that no other host receives or sets. */
export class Cookie {
  readonly #name: string;
  readonly #sameSite: 'strict' | 'lax';

  /** Cookies ignore ports, so the clusters of one machine need different names. */
  constructor(clusterId: string, purpose: 'session' | 'oidc') {
    this.#name = `__Host-${purpose}-${clusterId}`;
    // The provider's redirect is a request from another site.
    this.#sameSite = purpose === 'oidc' ? 'lax' : 'strict';
  }

  read({ cookies }: FastifyRequest): string | undefined {
    return cookies[this.#name] || undefined;
  }

  set(reply: FastifyReply, value: string, lifetimeMs: number): void {
    const attributes = { httpOnly: true, secure: true, path: '/', sameSite: this.#sameSite, maxAge: Math.ceil(lifetimeMs / 1000) };
    void reply.setCookie(this.#name, value, attributes);
  }

  clear(reply: FastifyReply): void {
    this.set(reply, '', 0);
  }
}
