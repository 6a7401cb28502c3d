// Responds to Caddy's requests about the password of a visitor, which arrive at the port of the visitor's route.
// Guarantees: no app gets such a request, and the response depends on no app and no record of the store.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Backlog } from '#http2/backlog.ts';
import { senderOf } from '#model/core/address.ts';
import { accountLine, passwordCheck, type PasswordResult } from '#model/ingress/password-check.ts';
import { routeHeader } from '#model/ingress/route-options.ts';
import type { Clock } from '#platform/ports.ts';
import type { Downstream, DownstreamOptions } from '#mesh-agent/http1/downstream.ts';
import type { Fields } from '#mesh-agent/http1/headers.ts';
import { Http1Front } from '#mesh-agent/http1/server.ts';
import { beginsWith } from '#mesh-agent/io/protocol-detect.ts';
import { type Login, PasswordChecks } from './password-checks.ts';

const requestStart = Buffer.from(`${passwordCheck.method} ${passwordCheck.target} `);

/** Checks whether Caddy has opened a connection for such requests. The connection keeps all its bytes. */
export function asksForPasswords(clock: Clock, socket: Socket, timeoutMs: number): Promise<boolean> {
  return beginsWith(requestStart, { clock, stream: socket, timeoutMs });
}

export class PasswordRequests {
  readonly #checks = new PasswordChecks();
  readonly #front: Http1Front;
  readonly #stacks = new WeakMap<Duplex, string>();
  readonly #isLeaving: () => boolean;

  /** `isLeaving`: whether connections close with their next response. */
  constructor(options: Omit<DownstreamOptions, 'backlog'>, isLeaving: () => boolean) {
    this.#front = new Http1Front((downstream, { fields }) => this.#respond(downstream, fields), options);
    this.#isLeaving = isLeaving;
  }

  /** Serves a connection to the port of a service. `stack`: that of the service. */
  take(socket: Socket, backlog: Backlog, stack = ''): void {
    this.#stacks.set(socket, stack);
    this.#front.take(socket, backlog);
  }

  /** Closes connections that wait for a request. */
  closeIdle(): void {
    this.#front.closeIdle();
  }

  /** Responds to one request. Rejects if the password cannot be checked. */
  async #respond(downstream: Downstream, fields: Fields): Promise<void> {
    const accounts = accountsIn(fields);
    // A visitor has asked for this target. Caddy must not send other visitors' requests over this connection.
    if (accounts.size === 0) return finish(downstream, '404 Not Found\r\ncontent-length: 0', false);

    const credentials = credentialsIn(fields);
    const stack = this.#stacks.get(downstream.stream) ?? '';
    const route = fields.get(routeHeader) ?? '';
    const result: PasswordResult = credentials
      ? await this.#checks.check({ stack, route, accounts, sender: senderIn(fields), ...credentials })
      : 'wrong';
    finish(downstream, `204 No Content\r\n${passwordCheck.resultHeader}: ${result}`, !this.#isLeaving());
  }
}

function finish(downstream: Downstream, statusAndFields: string, keepsAlive: boolean): void {
  if (downstream.isGone) return;
  downstream.outbox.text(`HTTP/1.1 ${statusAndFields}\r\n${keepsAlive ? '' : 'connection: close\r\n'}\r\n`);
  downstream.outbox.flush();
  downstream.finish(keepsAlive);
}

function accountsIn(fields: Fields): Login['accounts'] {
  const accounts = new Map<string, string>();
  for (const line of fields.get(passwordCheck.accountsHeader)?.split(' ') ?? []) {
    const [, user, hash] = accountLine.exec(line) ?? [];
    if (user && hash) accounts.set(user, hash);
  }
  return accounts;
}

/** Reads the header `Authorization` (RFC 7617). */
function credentialsIn(fields: Fields): Pick<Login, 'user' | 'password'> | undefined {
  const [, encoded = ''] = /^basic ([\w+/=]{1,1024})$/i.exec(fields.get('authorization') ?? '') ?? [];
  const text = Buffer.from(encoded, 'base64').toString();
  const colon = text.indexOf(':');
  return colon < 0 ? undefined : { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

/**
 * Returns the client's address, from `X-Forwarded-For`. Caddy adds the address of its peer to `X-Forwarded-For`, and
 * keeps the addresses before it only for a trusted proxy.
 */
function senderIn(fields: Fields): string {
  const addresses = (fields.get('x-forwarded-for') ?? '').split(',');
  return senderOf((addresses.at(-2) ?? addresses.at(-1) ?? '').trim());
}
