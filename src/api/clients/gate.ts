// Admits clients to an agent's API: those whose certificate the store lists. These are operators, and controllers that
// have checked a user's roles.
// Guarantees: ends their open requests within seconds if the certificate is no longer accepted. Each client has its own
// budget of open requests, and each address one of failures. No request ends the program.
// The caller must: call `close`.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { TLSSocket } from 'node:tls';
import type { Log, Timer } from '#platform/ports.ts';
import { remoteOf } from '#platform/net/https-listener.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import { repeat } from '#platform/time/periodic.ts';
import { senderOf } from '#model/core/address.ts';
import { asPhotonError, type ErrorCode } from '#model/core/errors.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { presentedLeaf } from '#pki/verify.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { type ClientsOptions, ListedClients } from './listed.ts';

/** Open requests of one client. */
const maxOpen = 128;
const checkEveryMs = 2000;
const statuses: Partial<Record<ErrorCode, number>> = {
  invalid_argument: 400,
  api_denied: 401,
  policy_refused: 403,
  not_found: 404,
  conflict: 409,
  already_exists: 409,
  too_large: 413,
  too_many_requests: 429,
};

/** Authenticates the requests of one listener. Its checks of open requests run from construction until `close`. */
export class ClientGate {
  readonly #log: Log;
  readonly #clients: ListedClients;
  readonly #failures: FailureLimit;
  /** Open requests, by the fingerprint of their certificate. */
  readonly #open = new Map<string, Set<ServerResponse>>();
  readonly #checks: Timer;

  constructor(options: ClientsOptions & { log: Log }) {
    this.#log = options.log;
    this.#clients = new ListedClients(options);
    this.#failures = new FailureLimit({ clock: options.clock, burst: 20, refillMs: 3000, maxAddresses: 4096 });
    this.#checks = repeat(options.clock, checkEveryMs, 'api_clients', () => this.#closeUnacceptedRequests());
  }

  close(): void {
    this.#checks.cancel();
  }

  /** Logs a connection that ended before a request. */
  dropped(remote: string, reason: string): void {
    if (this.#failures.fail(senderOf(remote)) !== 'limited')
      this.#log.warn({ remote, reason }, 'dropped an API connection');
  }

  /**
   * Runs `work` if the store lists the client's certificate, and otherwise refuses the request. An error of `work`
   * becomes an error response.
   */
  async admit(
    request: IncomingMessage,
    response: ServerResponse,
    work: (client: ClientCertificate) => Promise<void>,
  ): Promise<void> {
    // A client that disconnects early is no error of ours, but without a listener it would be an uncaught exception.
    request.on('error', () => undefined);
    response.on('error', () => undefined);
    // A browser adds the user's certificate also to requests of foreign pages.
    if (request.headers.origin !== undefined)
      return refuse(response, 403, 'policy_refused', 'web pages may not use this API');
    try {
      // TLS has checked that the client has the key.
      const [leaf] = presentedLeaf(request.socket as TLSSocket);
      const client = leaf && (await this.#clients.find(fingerprintSha256(leaf)));
      // `work` would never learn that the connection has closed.
      if (request.socket.destroyed) return;
      if (client) await this.#runWithinLimit(client, response, () => work(client));
      else this.#refuseUnknown(request, response);
    } catch (thrown) {
      const error = asPhotonError(thrown);
      this.#log.warn({ err: error }, 'could not respond to a request');
      if (response.headersSent) response.destroy();
      else refuse(response, statuses[error.code] ?? 503, error.code, error.describe(), error.next);
    }
  }

  async #closeUnacceptedRequests(): Promise<void> {
    for (const [fingerprint, open] of this.#open) {
      // While the store does not respond, nothing is known to have changed.
      const isAccepted = await this.#clients.find(fingerprint).then(
        (client) => client !== undefined,
        () => true,
      );
      if (!isAccepted) for (const response of open) response.destroy();
    }
  }

  #refuseUnknown({ socket }: IncomingMessage, response: ServerResponse): void {
    const remote = senderOf(remoteOf(socket));
    const counted = this.#failures.fail(remote);
    if (counted === 'limited') return refuse(response, 429, 'api_denied', 'denied');
    this.#log.warn({ remote }, 'refused an unknown client of the API');
    refuse(response, 401, 'api_denied', 'this certificate is not accepted');
  }

  /** Runs `work`, or responds 429 if this client has too many open requests. */
  async #runWithinLimit(
    { fingerprint_sha256: name }: ClientCertificate,
    response: ServerResponse,
    work: () => Promise<void>,
  ): Promise<void> {
    const open = this.#open.get(name) ?? new Set();
    if (open.size >= maxOpen) return refuse(response, 429, 'api_denied', `you have ${maxOpen} open requests already`);
    this.#open.set(name, open.add(response));
    try {
      await work();
    } finally {
      open.delete(response);
      if (open.size === 0) this.#open.delete(name);
    }
  }
}

/** Ends the response with `{code, message, next}` as JSON, and closes the connection. */
export function refuse(
  response: ServerResponse,
  status: number,
  code: ErrorCode,
  message: string,
  next?: string,
): void {
  const text = `${JSON.stringify({ code, message, next })}\n`;
  response
    .writeHead(status, {
      'content-type': 'application/json',
      'content-length': Buffer.byteLength(text),
      connection: 'close',
    })
    .end(text);
}
