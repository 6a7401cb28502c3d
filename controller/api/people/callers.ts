// Finds out which person a request is from.
// Guarantees: ends open requests within seconds if their credential is no longer accepted, or its roles have changed. Each credential has
// a budget of open requests, and each address one of failures.
// The caller must: call `close`.
import type { TLSSocket } from 'node:tls';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type ClientsOptions, ListedClients } from '#api/clients/listed.ts';
import { senderOf } from '#model/address.ts';
import { PhotonError } from '#model/errors.ts';
import { sameJson } from '#model/json.ts';
import { presentedLeaf } from '#pki/verify.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import type { Person } from '#plan/access/person.ts';
import type { HttpsListener } from '#platform/net/https-listener.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { Log, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { HttpError } from './errors.ts';

/** An authenticated request. */
export interface Caller {
  person: Person;
  /** Names the credential, and is no secret. */
  credential: string;
  /** Fires when the response has ended, or its connection. */
  signal: AbortSignal;
}

/** What a request has presented. */
interface Credential {
  id: string;
  /** Undefined if it is not accepted now. Throws `store_*` if that is unknown. */
  person(): Promise<Person | undefined>;
}

interface OpenRequests {
  credential: Credential;
  /** Each with its person at the time of the request. */
  responses: Map<FastifyReply['raw'], Person>;
}

export interface CallersOptions extends ClientsOptions {
  log: Log;
  /** As that of the listener: unknown callers must not take the room of people. */
  know: HttpsListener['know'];
}

/** Open requests of one credential. */
const mostOpen = 256;
const checkEveryMs = 2000;

export class Callers {
  readonly #options: CallersOptions;
  readonly #certificates: ListedClients;
  readonly #failures: FailureLimit;
  /** By the id of their credential. */
  readonly #open = new Map<string, OpenRequests>();
  readonly #admitted = new WeakMap<FastifyRequest, Caller>();
  readonly #checks: Timer;

  constructor(options: CallersOptions) {
    this.#options = options;
    this.#certificates = new ListedClients(options);
    this.#failures = new FailureLimit({ clock: options.clock, burst: 20, refillMs: 3000, maxAddresses: 4096 });
    this.#checks = repeat(options.clock, checkEveryMs, 'api_people', () => this.#check());
  }

  /** A hook for `onRequest`, so that the body of a stranger is never parsed. Throws `api_denied`. */
  readonly admit = async (request: FastifyRequest, { raw: response }: FastifyReply): Promise<void> => {
    const ended = new AbortController();
    response.once('close', () => ended.abort());
    const credential = this.#credentialOf(request);
    const person = await credential?.person();
    if (!credential || !person) throw this.#refusal(request);
    if (ended.signal.aborted) throw new PhotonError('aborted', 'the connection has closed');
    const open = this.#open.get(credential.id) ?? { credential, responses: new Map() };
    if (open.responses.size >= mostOpen) throw new HttpError(429, 'api_denied', `you have ${mostOpen} open requests already`);
    this.#open.set(credential.id, open);
    open.responses.set(response, person);
    ended.signal.addEventListener('abort', () => {
      open.responses.delete(response);
      if (open.responses.size === 0) this.#open.delete(credential.id);
    });
    this.#options.know(request.raw.socket, credential.id);
    this.#admitted.set(request, { person, credential: credential.id, signal: ended.signal });
  };

  /** The caller of a request that has passed `admit`. */
  of(request: FastifyRequest): Caller {
    const caller = this.#admitted.get(request);
    if (!caller) throw new Error(`the route ${request.routeOptions.url} does not authenticate its callers`);
    return caller;
  }

  /** Also ends the streams, so that their clients continue at another controller. */
  close(): void {
    this.#checks.cancel();
    for (const { responses } of this.#open.values()) for (const response of responses.keys()) if (response.headersSent) response.destroy();
  }

  #credentialOf({ headers, raw }: FastifyRequest): Credential | undefined {
    // A browser adds the person's certificate also to requests of foreign pages.
    if (headers.origin !== undefined) throw new PhotonError('api_denied', 'web pages may not use this API');
    // TLS has checked that the client has the key.
    const [leaf] = presentedLeaf(raw.socket as TLSSocket);
    if (!leaf) return undefined;
    const id = fingerprintSha256(leaf);
    const person = async (): Promise<Person | undefined> => {
      const client = await this.#certificates.find(id);
      return client && { name: client.user, roles: [{ role: client.role }] };
    };
    return { id, person };
  }

  #refusal({ ip }: FastifyRequest): HttpError {
    if (this.#failures.fail(senderOf(ip)) === 'limited')
      return new HttpError(429, 'api_denied', 'too many failed logins from your address');
    this.#options.log.warn({ remote: ip }, 'refused an unknown client of the API');
    return new HttpError(401, 'api_denied', 'you are not logged in', { next: 'Log in: photoncloud-ctl login URL' });
  }

  async #check(): Promise<void> {
    for (const { credential, responses } of this.#open.values()) {
      const admitted = [...responses];
      const [found] = await Promise.allSettled([credential.person()]);
      // While the store does not answer, nothing is known to have changed.
      if (found.status === 'rejected') continue;
      for (const [response, person] of admitted) if (!found.value || !sameJson(found.value, person)) response.destroy();
    }
  }
}
