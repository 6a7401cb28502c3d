// Asks registries about images, with a login of the cluster, or with the logins and CAs of this machine's Docker
// configuration.
// Guarantees: a question ends within its time, whatever the registry answers, and reads at most 4 MB an answer. A login
// goes only to its registry and to the token service that this registry names. No error contains a secret or a text of
// the registry. No connection goes to a local address that the name of the image does not open. Plain HTTP is used only
// on loopback, and for registries that Docker's configuration calls insecure.
import { createHash } from 'node:crypto';
import { lookup } from 'node:dns';
import { readdir, readFile } from 'node:fs/promises';
import { Agent } from 'node:https';
import type { LookupFunction } from 'node:net';
import { join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import type { Advice } from '#model/core/advice.ts';
import { isIp } from '#model/core/address.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import {
  bundleIn,
  type ImageSignature,
  listedReferrers,
  listedSignatures,
  referrersTagOf,
  signatureTagOf,
} from './cosign.ts';
import {
  hostNameOf,
  isLocalAddress,
  isLoopbackRegistry,
  localPortsOf,
  loopbackPortOf,
  mayConnect,
} from '#plan/images/registry-addresses.ts';
import type { RegistryPassword } from '#plan/secrets/registry-logins.ts';
import { referenceOf, registryHostOf } from '#plan/images/reference.ts';
import { loginAdvice, type RegistryLogin } from './login-for-image.ts';
import {
  addressOf,
  architecturesIn,
  challengeOf,
  isDigest,
  isInsecure,
  isValidReference,
  manifestTypes,
  mayBePrivate,
  nextAddress,
  nextDigest,
  nextPageQuery,
  tokenIn,
} from './protocol.ts';
import { type Answer, exchange, type HttpRequest } from '#platform/net/http-request.ts';
import { machineCas, trustedContext } from '#platform/net/machine-cas.ts';
import type { ClusterLogin, Registries } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import { dockerConfigDirectory, findLogin } from './logins.ts';

/** Where to find logins and CAs, and how long to wait. */
export interface RegistryOptions {
  /** Directory of the Docker configuration with the logins; default: that of the current user. */
  configDirectory?: string;
  /** Has a directory for each registry with a CA of its own, as for Docker. */
  certificatesDirectory?: string;
  /** For a whole question; default 5 s. */
  timeoutMs?: number;
}

const daemonFile = '/etc/docker/daemon.json';
const maxAnswerBytes = 4_000_000;
/** Requests for one answer: redirects, and the one without a login. */
const maxRequests = 6;
/** What is read of the list of things that refer to an image. */
const maxReferrers = 64;
const maxPages = 8;
const redirects: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);

/** The real `Registries`. Reads logins and CAs for each question, so that a change needs no restart. */
export class RegistryClient implements Registries {
  readonly #configDirectory: string;
  readonly #certificatesDirectory: string;
  readonly #timeoutMs: number;
  /** By the registry's own CAs, as text: a context takes 60 ms of processor time. */
  readonly #contexts = new Map<string, { machineCas: string; context: SecureContext }>();

  constructor(options: RegistryOptions = {}) {
    this.#configDirectory = options.configDirectory ?? dockerConfigDirectory();
    this.#certificatesDirectory = options.certificatesDirectory ?? '/etc/docker/certs.d';
    this.#timeoutMs = options.timeoutMs ?? 5000;
  }

  /** Resolves an image's tag at its registry, and returns `NAME@DIGEST`. */
  async digestOf(image: string, clusterLogin: ClusterLogin = {}): Promise<string> {
    const { name, tag: named, digest: tag = named } = referenceOf(image);
    const repository = await this.#open(image, clusterLogin);
    const head = await repository.read('HEAD', `manifests/${tag}`);
    const digest = head.headers['docker-content-digest'];
    if (isDigest(digest)) return `${name}@${digest}`;
    const { headers, text } = await repository.read('GET', `manifests/${tag}`);
    // A web server may answer anything with its start page.
    if (!manifestTypes.includes(headers['content-type'] ?? ''))
      throw repository.problem('does not respond like a registry');
    return `${name}@sha256:${createHash('sha256').update(text).digest('hex')}`;
  }

  async architecturesOf(image: string, clusterLogin: ClusterLogin = {}): Promise<string[] | undefined> {
    const { digest, tag } = referenceOf(image);
    const repository = await this.#open(image, clusterLogin);
    const { text } = await repository.read('GET', `manifests/${digest ?? tag}`);
    const next = nextDigest(text);
    return architecturesIn(next?.kind === 'blobs' ? (await repository.read('GET', `blobs/${next.digest}`)).text : text);
  }

  /** Returns the configuration of an image, as JSON. */
  async configurationOf(image: string, clusterLogin: ClusterLogin = {}): Promise<string> {
    const { digest, tag } = referenceOf(image);
    const repository = await this.#open(image, clusterLogin);
    let { text } = await repository.read('GET', `manifests/${digest ?? tag}`);
    // A list of manifests, a manifest, and the configuration.
    for (
      let next = nextDigest(text), remainingSteps = 2;
      next && remainingSteps > 0;
      next = nextDigest(text), remainingSteps--
    )
      ({ text } = await repository.read('GET', `${next.kind}/${next.digest}`));
    return text;
  }

  /** Yields the signatures of an image that is named by its digest. Downloads each one when the caller asks for it. */
  async *signaturesOf(image: string, clusterLogin: ClusterLogin = {}): AsyncGenerator<ImageSignature> {
    const { digest = '' } = referenceOf(image);
    const repository = await this.#open(image, clusterLogin);
    const payloads = await repository.find(`manifests/${signatureTagOf(digest)}`);
    for (const { payloadDigest, signature } of listedSignatures(payloads?.text ?? ''))
      yield { form: 'payload', payload: (await repository.read('GET', `blobs/${payloadDigest}`)).text, signature };
    const { digests, isComplete } = await referrersOf(repository, digest);
    for (const referrer of digests) {
      // The tag still lists manifests that were deleted.
      const bundle = bundleIn((await repository.find(`manifests/${referrer}`))?.text ?? '');
      if (typeof bundle === 'string')
        yield { form: 'bundle', text: (await repository.read('GET', `blobs/${bundle}`)).text };
      else if (bundle) yield bundle;
    }
    if (!isComplete) yield { form: 'skipped', found: 'too_many' };
  }

  /** Logs in as `docker login` does. False if the registry does not ask for a login. Rejects as `digestOf`. */
  async tryLogin(host: string, login: RegistryPassword): Promise<boolean> {
    return (await this.#connect(host, undefined, { login })).logIn();
  }

  /**
   * Checks whether the registry names a token service to which this client would not send the login. Docker would.
   * False if that is unknown.
   */
  exposes(host: string, login: RegistryPassword): Promise<boolean> {
    return this.#connect(host, undefined, { login })
      .then((registry) => registry.hasUnsafeRealm())
      .catch(() => false);
  }

  async #open(image: string, clusterLogin: ClusterLogin): Promise<Repository> {
    const reference = referenceOf(image);
    if (!isValidReference(reference))
      throw new PhotonError('image_missing', `${image} is not a valid name of an image`);
    return this.#connect(registryHostOf(image), reference.path, clusterLogin);
  }

  /**
   * Returns a client of a repository at a registry, with its login and CAs. It uses plain HTTP only where Docker would.
   */
  async #connect(host: string, path: string | undefined, clusterLogin: ClusterLogin): Promise<Repository> {
    const ownCas = await this.#ownCas(host);
    const address = addressOf(host, ownCas !== '');
    if (!address) throw new PhotonError('image_missing', `${host} is not a valid name of a registry`);
    if (isLoopbackRegistry(host) && loopbackPortOf(host) === undefined)
      throw new PhotonError(
        'image_missing',
        `the registry ${host} is not asked: without a port, it names images that the machines have`,
      );
    const untilMs = performance.now() + this.#timeoutMs;
    const abort = new AbortController();
    const cancel = systemClock.deadline(this.#timeoutMs, () => abort.abort());
    const found = await findLogin(host, clusterLogin, this.#configDirectory, abort.signal).finally(cancel);
    const logins = { login: found.login, advice: loginAdvice(host, clusterLogin, found, this.#configDirectory) };
    const options = {
      host,
      address,
      path,
      ...logins,
      context: () => this.#contextOf(ownCas),
      timeoutMs: this.#timeoutMs,
      untilMs,
    };
    const repository = new Repository(options);
    const mayUsePlain = ownCas === '' && isInsecure(host, await readFile(daemonFile, 'utf8').catch(() => ''));
    // As Docker does, it tries TLS first.
    return mayUsePlain && (await repository.lacksTls())
      ? new Repository({ ...options, address: new URL(`http://${host}/v2/`) })
      : repository;
  }

  /** Returns the certificates of the CAs that only this registry uses; empty if there are none. */
  async #ownCas(host: string): Promise<string> {
    const directory = join(this.#certificatesDirectory, host);
    const names = await readdir(directory).catch(() => []);
    const files = names.filter((name) => name.endsWith('.crt')).sort();
    return (await Promise.all(files.map((name) => readFile(join(directory, name), 'utf8').catch(() => '')))).join('\n');
  }

  /** Returns the context that trusts the machine's CAs, as Docker does, and those of one registry. */
  #contextOf(ownCas: string): SecureContext {
    if (ownCas === '') return trustedContext();
    const cas = machineCas();
    const known = this.#contexts.get(ownCas);
    const context = known?.machineCas === cas ? known.context : createSecureContext({ ca: [cas, ownCas] });
    this.#contexts.set(ownCas, { machineCas: cas, context });
    return context;
  }
}

/**
 * Returns the digests of manifests that refer to an image: from the referrers API, or else from the tag that replaces
 * it.
 */
async function referrersOf(
  repository: Repository,
  digest: string,
): Promise<{ digests: string[]; isComplete: boolean }> {
  // Registries without the API refuse the path in many ways.
  let page = await repository.find(
    `referrers/${digest}`,
    (status) => status === 501 || (status < 500 && status !== 429),
  );
  if (!page?.headers['content-type']?.includes('json'))
    page = await repository.find(`manifests/${referrersTagOf(digest)}`);
  let digests: string[] = [];
  for (let pages = 1; page; pages++) {
    digests = digests.concat(listedReferrers(page.text));
    const query = nextPageQuery(page.headers['link']);
    if (digests.length > maxReferrers || (query !== undefined && pages === maxPages))
      return { digests: digests.slice(0, maxReferrers), isComplete: false };
    page = query === undefined ? undefined : await repository.read('GET', `referrers/${digest}${query}`);
  }
  return { digests, isComplete: true };
}

/** Uses the proxy in HTTPS_PROXY, except on loopback and for the hosts in NO_PROXY. */
function agentFor(url: URL): Agent {
  return new Agent({ proxyEnv: isLoopbackRegistry(url.host) ? {} : process.env });
}

/** Returns the options of a request to a server outside the cluster, with this machine's proxy and CAs. */
export function outsideRequestTo(url: URL): HttpRequest {
  const tls = url.protocol === 'https:' && { agent: agentFor(url), secureContext: trustedContext() };
  return { ...urlToHttpOptions(url), ...tls };
}

/** How OpenSSL reports an answer in another protocol. */
const notTls = /wrong version number|packet length too long/;

const unknownCa =
  /^(DEPTH_ZERO_SELF_SIGNED_CERT|SELF_SIGNED_CERT_IN_CHAIN|UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT(_LOCALLY)?))$/;

/** Explains why a connection to a registry has failed, as OpenSSL's own text helps no operator. */
function connectionProblem({ code = '', message }: NodeJS.ErrnoException, host: string): string {
  if (unknownCa.test(code))
    return `has a certificate of an unknown CA: to trust it, save that of the CA as /etc/docker/certs.d/${host}/ca.crt on the machines of controllers and nodes`;
  if (notTls.test(message))
    return `responds without TLS: to accept that, add it to insecure-registries in ${daemonFile} on the machines of controllers and nodes`;
  const [, reason] = /:SSL routines:[^:]*:([^:]+)/.exec(message) ?? [];
  return reason === undefined ? `is unreachable: ${message}` : `failed the TLS handshake: ${reason}`;
}

const localAddress = 'it leads to a loopback or link-local address';

/**
 * Returns a lookup for a connection to this URL, which yields only addresses that the registry may lead to. Throws if
 * the URL itself has another.
 */
function checkedLookup(registry: string, url: URL): LookupFunction {
  const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80));
  const isAllowed = (ip: string): boolean => mayConnect(localPortsOf(registry), ip, port);
  // Node looks up no IP address.
  if (isIp(hostNameOf(url)) && !isAllowed(hostNameOf(url))) throw new Error(localAddress);
  return (name, options, done) =>
    lookup(name, { ...options, all: true }, (error, found) => {
      const allowed = error ? [] : found.filter(({ address }) => isAllowed(address));
      const [first] = allowed;
      if (!first) done(error ?? new Error(localAddress), []);
      // Such a name may get a login without TLS.
      else if (isLoopbackRegistry(url.host) && !allowed.every(({ address }) => isLocalAddress(address)))
        done(new Error('it is not on loopback'), []);
      else if (options.all) done(null, allowed);
      else done(null, first.address, first.family);
    });
}

interface RepositoryOptions {
  host: string;
  address: URL;
  /** Absent for a question about the registry itself. */
  path: string | undefined;
  login: RegistryLogin | undefined;
  /** The next step if the registry requires a login, or another one. */
  advice: string | Advice;
  /** For TLS. */
  context: () => SecureContext;
  timeoutMs: number;
  untilMs: number;
}

/** A repository of a registry, for one question. */
class Repository {
  readonly #options: RepositoryOptions;
  #authorization: string | undefined;

  constructor(options: RepositoryOptions) {
    this.#options = options;
  }

  /** Checks whether the registry answers TLS with something else, or its port is closed. */
  async lacksTls(): Promise<boolean> {
    try {
      await this.#send(this.#options.address, 'HEAD', {});
      return false;
    } catch (thrown) {
      const { code, message } = (thrown as Error).cause as NodeJS.ErrnoException;
      return code === 'ECONNREFUSED' || notTls.test(message);
    }
  }

  /** Logs in to the registry. Returns false if it does not ask for a login. */
  async logIn(): Promise<boolean> {
    await this.read('GET', '');
    return this.#authorization !== undefined;
  }

  async hasUnsafeRealm(): Promise<boolean> {
    const { address } = this.#options;
    const challenge = challengeOf((await this.#send(address, 'GET', {})).headers['www-authenticate']);
    return challenge?.scheme === 'bearer' && !nextAddress(address, challenge.realm);
  }

  /** Requests a path of the repository. Rejects unless the answer has status 200; with `not_found` for 404. */
  async read(method: 'GET' | 'HEAD', what: string): Promise<Answer> {
    const answer = await this.#follow(method, what);
    if (answer.status !== 200) throw this.#refusal(answer.status);
    return answer;
  }

  /** Reads as `read` does, but returns undefined if the status means that it is absent. */
  async find(what: string, isAbsent = (status: number): boolean => status === 404): Promise<Answer | undefined> {
    const answer = await this.#follow('GET', what);
    if (answer.status === 200) return answer;
    if (!isAbsent(answer.status)) throw this.#refusal(answer.status);
    return undefined;
  }

  /** Returns the answer after redirects and the login, whatever its status. */
  async #follow(method: 'GET' | 'HEAD', what: string): Promise<Answer> {
    const { address, path } = this.#options;
    let url = path === undefined ? address : new URL(`${path}/${what}`, address);
    let authorization = this.#authorization;
    for (let sent = 0; sent < maxRequests; sent++) {
      const answer = await this.#send(url, method, {
        accept: manifestTypes.join(', '),
        ...(authorization !== undefined && { authorization }),
      });
      if (redirects.has(answer.status)) {
        const next = nextAddress(url, answer.headers.location);
        if (!next) throw this.problem('redirects to an address that is missing or unsafe');
        if (next.origin !== url.origin) authorization = undefined;
        url = next;
      } else if (answer.status === 401 && authorization === undefined) {
        const isRegistryItself = url.origin === address.origin;
        authorization = await this.#authorize(url, answer.headers['www-authenticate'], isRegistryItself);
        if (isRegistryItself) this.#authorization = authorization;
      } else return answer;
    }
    throw this.problem('redirects too often');
  }

  /**
   * Returns the Authorization header for a 401 challenge: a bearer token from the token service, or the basic login.
   * The target of a redirect gets no login. Throws if the registry requires a login, or another one.
   */
  async #authorize(at: URL, header: string | undefined, isRegistryItself: boolean): Promise<string> {
    const challenge = challengeOf(header);
    const login = isRegistryItself ? this.#options.login : undefined;
    const basic =
      login && 'username' in login && `Basic ${Buffer.from(`${login.username}:${login.password}`).toString('base64')}`;
    if (challenge?.scheme === 'bearer') {
      const tokenService = nextAddress(at, challenge.realm);
      if (!tokenService) throw this.problem('names a token service whose address is missing or unsafe');
      const { path } = this.#options;
      const query = {
        service: challenge.service ?? '',
        ...(path !== undefined && { scope: `repository:${path}:pull` }),
      };
      const answer = await (login && 'identitytoken' in login
        ? this.#refresh(tokenService, { ...query, refresh_token: login.identitytoken })
        : this.#request(tokenService, query, basic ? { authorization: basic } : {}));
      const token = answer.status === 200 ? tokenIn(answer.text) : undefined;
      if (token !== undefined) return `Bearer ${token}`;
      if (answer.status >= 500 || answer.status === 429)
        throw this.problem(`has a token service that answered ${answer.status}`);
    } else if (basic) return basic;
    throw this.#loginNeeded(401);
  }

  #request(service: URL, query: Record<string, string>, headers: Record<string, string>): Promise<Answer> {
    for (const [name, value] of Object.entries(query)) service.searchParams.set(name, value);
    return this.#send(service, 'GET', headers);
  }

  #refresh(service: URL, query: Record<string, string>): Promise<Answer> {
    const form = new URLSearchParams({ ...query, grant_type: 'refresh_token', client_id: 'photoncloud' });
    return this.#send(service, 'POST', { 'content-type': 'application/x-www-form-urlencoded' }, String(form));
  }

  /** Sends one request within the remaining time. A failure becomes an error that names the registry. */
  async #send(url: URL, method: string, headers: Record<string, string>, body?: string): Promise<Answer> {
    const { context, host, timeoutMs, untilMs } = this.#options;
    const bounds = { timeoutMs: Math.max(1, untilMs - performance.now()), maxAnswerBytes };
    try {
      const tls = url.protocol === 'https:' && { secureContext: context(), agent: agentFor(url) };
      return await exchange(
        { ...urlToHttpOptions(url), method, headers, lookup: checkedLookup(host, url), ...tls },
        bounds,
        body,
      );
    } catch (error) {
      const cause = error as NodeJS.ErrnoException;
      const [code, problem] =
        cause.code === 'ETIMEDOUT'
          ? (['timeout', `did not respond within ${timeoutMs / 1000} s`] as const)
          : (['image_missing', connectionProblem(cause, url.host)] as const);
      throw new PhotonError(code, `the registry ${host} ${problem}`, { cause });
    }
  }

  problem(problem: string, code: ErrorCode = 'image_missing'): PhotonError {
    return new PhotonError(code, `the registry ${this.#options.host} ${problem}`);
  }

  #refusal(status: number): PhotonError {
    const { host, path } = this.#options;
    if (path !== undefined && (status === 404 || (status === 401 && !mayBePrivate(host, path))))
      return this.problem(`has no such image of ${path}`, 'not_found');
    return status === 401 || status === 403 ? this.#loginNeeded(status) : this.problem(`answered ${status}`);
  }

  #loginNeeded(status: number): PhotonError {
    const { advice, host, login, path = 'its API' } = this.#options;
    const message = `the registry ${host} answered ${status}: it requires ${login ? 'another' : 'a'} login for ${path}`;
    return new PhotonError('image_missing', message, { facts: { registry: host }, next: advice });
  }
}
