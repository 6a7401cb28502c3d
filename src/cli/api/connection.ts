// Requests of one user to the controllers' API.
// Guarantees: sends the credential only to a server with a trusted certificate. A controller that falls silent counts
// as unreachable.
// The caller must: call `close`.
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent } from 'node:https';
import { urlToHttpOptions } from 'node:url';
import { isUntrusted, unreachable } from '#api/client.ts';
import { type ApiError, mediaTypes } from '#api/user-protocol.ts';
import { adviceFields, adviceIn, commandFor, commandLine, replaceAction } from '#model/core/advice.ts';
import { errorCodes, PhotonError } from '#model/core/errors.ts';
import { installPorts } from '#model/install/installation.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { AccessRequest } from '#plan/grants/request.ts';
import { openResponse, readBody } from '#platform/net/http-request.ts';
import { machineCas } from '#platform/net/machine-cas.ts';
import { asFileError } from '#platform/system/files.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import type { Login, SavedLogin } from './logins.ts';

/** An address of the API. `ca`: the CAs that may sign its certificate. */
export interface Server {
  url: string;
  ca: string | undefined;
}

export interface ApiRequest {
  path: string;
  /** With it, the method is POST. */
  body?: unknown;
  headers?: Record<string, string>;
  signal: AbortSignal;
}

/** No complete answer has arrived, so another controller may give one. */
export class NoAnswer extends PhotonError {
  constructor(url: string, cause: unknown) {
    const { message, next = 'Check that a controller runs there, and that no firewall blocks this port' } = unreachable(
      url,
      cause,
    );
    const port =
      URL.parse(url)?.port === '' ? `. The address has no port: controllers listen at ${installPorts.controller}` : '';
    const lost = isUntrusted(cause)
      ? ''
      : `. If its machine is lost, see: ${commandLine('explainTopic', { topic: 'recovery' })}`;
    super('api_unreachable', message, { where: url, next: next + (port || lost), cause });
  }
}

/** Checks whether an error means that no controller answered, or that it is cut off from the store. */
export function isUnanswered(thrown: unknown): thrown is PhotonError {
  return (
    thrown instanceof NoAnswer ||
    (thrown instanceof PhotonError && ['store_unreachable', 'store_timeout'].includes(thrown.code))
  );
}

/** A controller sends an empty line every 15 s. */
const silenceMs = 45_000;
const maxAnswerBytes = 1_000_000;

export class Connection {
  readonly own: { certPem: string; keyPem: string } | undefined;
  readonly headers: Record<string, string>;
  readonly #agent = new Agent({ keepAlive: true, minVersion: 'TLSv1.3' });
  readonly #silenceMs: number;
  /** The one that answered last comes first. */
  #servers: Server[] = [];
  /** As the user has named them. */
  readonly #urls: string;

  /** `timeoutMs`: for a new connection. `own`: the certificate of a login without a credential. */
  constructor(login: Login & Partial<SavedLogin>, timeoutMs: number, own?: Connection['own']) {
    const { credential } = login;
    this.headers = credential && 'token' in credential ? { authorization: `Bearer ${credential.token}` } : {};
    this.own =
      credential && 'cert_file' in credential
        ? { certPem: readText(credential.cert_file), keyPem: readText(credential.key_file) }
        : own;
    this.#silenceMs = Math.max(silenceMs, timeoutMs);
    this.#urls = login.urls.join();
    this.learn(login);
    const create = this.#agent.createConnection.bind(this.#agent);
    this.#agent.createConnection = (...args) => {
      const socket = create(...args);
      const inTime = systemClock.deadline(timeoutMs, () => socket?.destroy(timeoutError(timeoutMs)));
      return socket?.once('secureConnect', inTime).once('close', inTime);
    };
  }

  get servers(): readonly Server[] {
    return this.#servers;
  }

  /**
   * Sets the servers to try: first the one that last responded (`answered`), then the user's URLs, then the cluster's
   * other controllers. A URL that only the user has named uses `ca_pem`, or else the machine's CAs; the others use
   * the cluster's roots.
   */
  learn({ answered, ca_pem: ca, controllers = [], roots_pem: roots, urls }: Login & Partial<SavedLogin>): void {
    const all = new Set([answered ?? [], urls, controllers].flat());
    // A host name may have a public certificate, and a controller beside it has none.
    this.#servers = [...all].map((url) => ({
      url,
      ca: urls.includes(url) && !controllers.includes(url) ? (ca ?? machineCas()) : roots,
    }));
  }

  /** Calls `use` with each server until one answers and reaches the store. Throws other errors at once. */
  async withServer<R>(signal: AbortSignal, use: (server: Server) => Promise<R>): Promise<R> {
    const errors: PhotonError[] = [];
    for (const server of this.#servers) {
      try {
        return await use(server);
      } catch (thrown) {
        if (
          signal.aborted ||
          !(thrown instanceof PhotonError) ||
          !(thrown.code === 'api_unreachable' || isUnanswered(thrown))
        )
          throw thrown;
        errors.push(thrown);
      }
    }
    // A server that runs says more about the cause than a lost one.
    throw errors.find((error) => error.code !== 'api_unreachable' || isUntrusted(error.cause)) ?? errors[0];
  }

  /** Returns the JSON of a small answer; undefined if it has none. Throws `NoAnswer`, and the controller's errors. */
  async json<T>(server: Server, request: ApiRequest): Promise<T> {
    const response = await this.#open(server, request);
    try {
      const text = await readBody(response, { timeoutMs: this.#silenceMs, maxAnswerBytes });
      return (text === '' ? undefined : JSON.parse(text)) as T;
    } catch (thrown) {
      throw new NoAnswer(server.url, thrown);
    }
  }

  /**
   * Sends a request, and yields the JSON of each line of the response, no faster than it is iterated. Throws as `json`.
   */
  async *lines<T>(server: Server, request: ApiRequest): AsyncGenerator<T> {
    const response = await this.#open(server, {
      ...request,
      headers: { ...request.headers, accept: mediaTypes.lines },
    });
    const startTimeout = () =>
      systemClock.deadline(this.#silenceMs, () => response.destroy(timeoutError(this.#silenceMs)));
    let incompleteLine = '';
    let cancelTimeout = startTimeout();
    try {
      for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
        cancelTimeout();
        const [first = '', ...others] = text.split('\n');
        const lines = [incompleteLine + first, ...others];
        incompleteLine = lines.pop() ?? '';
        for (const line of lines) if (line !== '') yield JSON.parse(line) as T;
        cancelTimeout = startTimeout();
      }
    } catch (thrown) {
      throw new NoAnswer(server.url, thrown);
    } finally {
      cancelTimeout();
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  /**
   * Sends a request, and returns a successful response, whose server is then preferred. Throws the API's error, or
   * NoAnswer.
   */
  async #open(server: Server, { body, headers, path, signal }: ApiRequest): Promise<IncomingMessage> {
    const options = {
      ...urlToHttpOptions(new URL(path, server.url)),
      method: body === undefined ? 'GET' : 'POST',
      headers: { ...this.headers, ...headers, ...(body !== undefined && { 'content-type': 'application/json' }) },
      agent: this.#agent,
      ca: server.ca,
      cert: this.own?.certPem,
      key: this.own?.keyPem,
      signal,
    };
    let refusal: ApiError;
    try {
      const { response } = await openResponse(options, this.#silenceMs, JSON.stringify(body));
      if ((response.statusCode ?? 500) < 300) {
        this.#servers = [server, ...this.#servers.filter(({ url }) => url !== server.url)];
        return response;
      }
      const text = await readBody(response, { timeoutMs: this.#silenceMs, maxAnswerBytes: 16 * maxAnswerBytes });
      // Such as a proxy whose controller has stopped.
      if (!response.headers['content-type']?.startsWith(mediaTypes.error))
        throw new Error(`a server answered ${response.statusCode}`);
      refusal = JSON.parse(text) as ApiError;
    } catch (thrown) {
      throw new NoAnswer(server.url, thrown);
    }
    // A controller does not know by which address the user reaches it.
    const advice = adviceIn(refusal);
    const withUrl = advice && replaceAction(advice, 'login', () => commandFor('login', { url: this.#urls }));
    throw fromApiError({ ...refusal, ...adviceFields(withUrl) });
  }
}

export function readText(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (thrown) {
    throw asFileError(thrown);
  }
}

/**
 * Rebuilds the error that the operation has thrown. An unknown or `internal` code becomes `process_failed`, as it is no
 * bug of this program.
 */
export function fromApiError(error: ApiError): PhotonError {
  const { code, detail, expected, grant_needed: grant, path: where } = error;
  if (grant)
    return Object.assign(new GrantNeeded(grant.requests as AccessRequest[], grant.may_grant), {
      message: detail,
      next: error.advice,
    });
  const known = errorCodes.find((candidate) => candidate === code && candidate !== 'internal');
  return new PhotonError(known ?? 'process_failed', detail, { where, expected, next: adviceIn(error) });
}
