// Finds out which user a request is from.
// Guarantees: ends open requests within seconds if their credential is no longer accepted, or its roles have changed.
// Each credential has a budget of open requests, and each address one of failures and attempts to log in. A cookie or a
// certificate counts for no foreign page. The caller must: call `close`.
import type { TLSSocket } from 'node:tls';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ClientsOptions, ListedClients } from '#api/clients/listed.ts';
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { senderOf } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { presentedLeaf } from '#pki/verify.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { type Holder, holderOfCredential, holderOfCertificate, parseSecret } from '#plan/access/credentials.ts';
import { isCrossSite } from '#plan/access/cross-site.ts';
import type { Principal } from '#plan/access/principal.ts';
import { isValidName } from '#plan/access/users.ts';
import type { HttpsListener } from '#platform/net/https-listener.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { Log, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { changedLogin, type Credentials } from '#store/access/credentials.ts';
import type { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { addressOf, originOf, SessionHalves } from './browser.ts';
import { HttpError } from '#controller/api/http/errors.ts';

/** An authenticated request. */
export interface Caller {
  principal: Principal;
  /** Names the credential, and is no secret. */
  credential: string;
  /** What a link of this user inherits. */
  holder: Holder;
  /** The address of the API, as the caller reaches it. */
  origin: string;
  /** Fires when the response has ended, or its connection. */
  signal: AbortSignal;
}

/** What a request has presented. */
interface Credential {
  type: 'bearer' | 'cookie' | 'certificate';
  id: string;
  /** Returns the holder of the credential; undefined if it is not accepted now. Throws `store_*` if that is unknown. */
  holder(): Promise<Holder | undefined>;
}

interface OpenRequests {
  credential: Credential;
  /** Each with its user at the time of the request. */
  responses: Map<FastifyReply['raw'], Holder>;
}

export interface CallersOptions extends ClientsOptions {
  log: Log;
  credentials: Credentials;
  refusals: Refusals;
  /** As that of the listener: unknown callers must not take the room of users. */
  know: HttpsListener['know'];
}

/** Open requests of one credential. */
const maxOpen = 256;
const checkEveryMs = 2000;

export class Callers {
  readonly #options: CallersOptions;
  readonly #certificates: ListedClients;
  readonly #failures: FailureLimit;
  readonly #attempts: FailureLimit;
  /** By the id of their credential. */
  readonly #open = new Map<string, OpenRequests>();
  readonly #admitted = new WeakMap<FastifyRequest, Caller>();
  readonly #checks: Timer;

  constructor(options: CallersOptions) {
    this.#options = options;
    this.#certificates = new ListedClients(options);
    this.#failures = new FailureLimit({ clock: options.clock, burst: 20, refillMs: 3000, maxAddresses: 4096 });
    this.#attempts = new FailureLimit({ clock: options.clock, burst: 60, refillMs: 1000, maxAddresses: 4096 });
    this.#checks = repeat(options.clock, checkEveryMs, 'api_people', () => this.#endOutdatedRequests());
  }

  /**
   * Authenticates a request, and counts it among the open ones of its user. It runs as `onRequest`, so that the body of
   * a stranger is never parsed. Throws `api_denied`.
   */
  readonly admit = async (request: FastifyRequest, { raw: response }: FastifyReply): Promise<void> => {
    const ended = new AbortController();
    response.once('close', () => ended.abort());
    const credential = this.#credentialOf(request);
    if (credential?.type !== 'bearer') refuseCrossSite(request);
    const holder = await credential?.holder();
    if (!credential || !holder) throw this.#notLoggedInError(request, credential);
    if (ended.signal.aborted) throw new PhotonError('aborted', 'the connection has closed');
    const open = this.#open.get(credential.id) ?? { credential, responses: new Map() };
    if (open.responses.size >= maxOpen)
      throw new HttpError(429, 'api_denied', `you have ${maxOpen} open requests already`);
    this.#open.set(credential.id, open);
    open.responses.set(response, holder);
    ended.signal.addEventListener('abort', () => {
      open.responses.delete(response);
      if (open.responses.size === 0) this.#open.delete(credential.id);
    });
    this.#options.know(request.raw.socket, credential.id);
    const principal = { name: holder.user, roles: holder.roles };
    this.#admitted.set(request, {
      principal,
      holder,
      origin: originOf(request),
      credential: credential.id,
      signal: ended.signal,
    });
  };

  /**
   * Throws `api_denied` if the caller's login has changed since `admit`. It runs as `preHandler`, as a caller can hold
   * back the end of its body until it has lost a role.
   */
  readonly confirm = async (request: FastifyRequest): Promise<void> => {
    if (!sameJson(await this.#credentialOf(request)?.holder(), this.of(request).holder)) throw changedLogin();
  };

  /**
   * Refuses a cross-site request to a route that needs no login: a foreign page could log a browser in as another user.
   */
  readonly admitStranger = async (request: FastifyRequest): Promise<void> => refuseCrossSite(request);

  /**
   * Counts a stranger's request that costs a signature or a call to the OIDC provider. Throws `api_denied` after too
   * many.
   */
  countAttempt(request: FastifyRequest): void {
    if (this.#attempts.fail(senderOf(addressOf(request))) === 'limited') throw tooMany();
  }

  /** Audits a failed login, and returns its error. `reason`: a code. */
  refusal(
    request: FastifyRequest,
    reason: string,
    message: string,
    next: string | Advice,
    actor = 'anonymous',
  ): HttpError {
    const remote = addressOf(request);
    const refused = { actor: actor.slice(0, 256), action: 'login_refused', subject: remote, reason };
    // Only the names of users are limited in number: a stranger can choose any other.
    if (isValidName(actor)) this.#options.refusals.noteAtOnce(refused);
    else this.#options.refusals.note(refused);
    if (this.#failures.fail(senderOf(remote)) === 'limited') return tooMany();
    this.#options.log.warn({ remote, reason }, 'refused a login');
    return new HttpError(401, 'api_denied', message, { next });
  }

  /** Returns the bearer token, else the session of a browser. */
  secretOf(request: FastifyRequest): string | undefined {
    return bearerOf(request) ?? new SessionHalves(this.#options.clusterId).read(request);
  }

  /** Returns the caller of a request that has passed `admit`. */
  of(request: FastifyRequest): Caller {
    const caller = this.#admitted.get(request);
    if (!caller) throw new Error(`the route ${request.routeOptions.url} does not authenticate its callers`);
    return caller;
  }

  /** Stops the checks and ends the streams, so that their clients continue at another controller. */
  close(): void {
    this.#checks.cancel();
    for (const { responses } of this.#open.values())
      for (const response of responses.keys()) if (response.headersSent) response.destroy();
  }

  /**
   * Returns the credential that a request shows: a cookie, a bearer token or a client certificate. `holder` verifies
   * it.
   */
  #credentialOf(request: FastifyRequest): Credential | undefined {
    const secret = this.secretOf(request);
    if (secret !== undefined) {
      const type = bearerOf(request) === undefined ? 'cookie' : 'bearer';
      const holder = async (): Promise<Holder | undefined> => {
        const entry = await this.#options.credentials.verify(
          secret,
          type === 'cookie' ? ['session'] : ['session', 'token'],
        );
        return entry && holderOfCredential(entry.record);
      };
      const named = parseSecret(secret);
      return { type, id: `${named?.type}/${named?.id}`, holder };
    }
    // TLS has checked that the client has the key.
    const [leaf] = presentedLeaf(request.raw.socket as TLSSocket);
    if (!leaf) return undefined;
    const id = fingerprintSha256(leaf);
    const holder = async (): Promise<Holder | undefined> => {
      const client = await this.#certificates.find(id);
      return client && holderOfCertificate(client);
    };
    return { type: 'certificate', id, holder };
  }

  /**
   * Returns the error for a missing or rejected credential. A rejected one is audited, and counts as a failed login.
   */
  #notLoggedInError(request: FastifyRequest, credential: Credential | undefined): HttpError {
    const next = advise`Log in: ${commandFor('login', { url: 'URL' })}. For a pipeline, check PHOTONCLOUD_TOKEN, or ask an operator for a new token`;
    const what = credential?.type === 'certificate' ? 'certificate' : 'token or session';
    const error =
      credential && this.refusal(request, credential.type, `your ${what} is unknown, expired or revoked`, next);
    // A browser needs the status 401 to show the login page.
    return error && credential.type !== 'cookie'
      ? error
      : new HttpError(401, 'api_denied', 'you are not logged in', { next });
  }

  /** Ends each open request whose credential is no longer accepted, or whose user or roles have changed. */
  async #endOutdatedRequests(): Promise<void> {
    for (const { credential, responses } of this.#open.values()) {
      const admitted = [...responses];
      const [found] = await Promise.allSettled([credential.holder()]);
      // While the store does not respond, nothing is known to have changed.
      if (found.status === 'rejected') continue;
      for (const [response, holder] of admitted) if (!found.value || !sameJson(found.value, holder)) response.destroy();
    }
  }
}

/** Returns the bearer token. Other schemes are not ours: a browser adds Basic by itself. */
function bearerOf({ headers }: FastifyRequest): string | undefined {
  return /^Bearer +(.*)/i.exec(headers.authorization ?? '')?.[1];
}

function refuseCrossSite(request: FastifyRequest): void {
  const origin = originOf(request);
  if (isCrossSite(request.headers, origin))
    throw new PhotonError('api_denied', 'other web pages may not use this API', {
      next: `The controller got this request for ${origin}. If you opened another address, let your reverse proxy pass the header Host on, with the port`,
    });
}

function tooMany(): HttpError {
  return new HttpError(429, 'api_denied', 'too many attempts to log in from your address', { next: 'Wait a minute' });
}
