// The controller's API for machines: joining, certificates, trusted roots. Every controller serves it, leader or not;
// src/api/protocol.ts defines it.
// Guarantees: a caller without a valid node certificate or token gets 401, whatever else is wrong; each refusal is logged with its reason
// and request id, and counted in the audit, never with a secret; sizes, times, connections and open work are limited; no input ends the
// program. join.ts and sign.ts decide what a caller gets.
import { hostname } from 'node:os';
import { X509Certificate } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { TLSSocket } from 'node:tls';
import PQueue from 'p-queue';
import type { Clock, Log, Random, Store } from '#platform/ports.ts';
import { Slices } from '#platform/time/time-slices.ts';
import { isLocalHost, senderOf } from '#model/address.ts';
import { asPhotonError, type ErrorCode, PhotonError } from '#model/errors.ts';
import type { Controller } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import {
  type CertificateAnswer,
  type ClusterFacts,
  type ImagesAnswer,
  type InstanceSecretsRequest,
  type LoginRequest,
  paths,
  type RouteSecretRequest,
} from '#api/protocol.ts';
import { spiffeId } from '#pki/spiffe.ts';
import { presentedLeaf, verifyPeer } from '#pki/verify.ts';
import { explainReason, withDetails } from '#model/reasons.ts';
import { nodeDeleted } from '#plan/security/revocation.ts';
import type { StoreRefusal } from '#plan/store/store-trust.ts';
import type { Act, AuditChain } from '#store/audit/chain.ts';
import { Vault } from '#store/secrets/vault.ts';
import { AuthorityWatch } from './watch-authorities.ts';
import {
  imagesBytes,
  readBody,
  readCertificateRequest,
  readDebugReport,
  readImages,
  readInstanceSecretsRequest,
  readJoinRequest,
  readKeyId,
  readLoginRequest,
  readPushReport,
  readRefusals,
  readRouteSecretRequest,
  readVolumeReport,
} from './request-body.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import { Joining, SpentToken, WrongToken } from './join.ts';
import { type ClusterCache, openClusterCache } from './cluster-cache.ts';
import { advertised, type Listener, openListener } from './tls-listener.ts';
import { announce } from '#controller/maintenance/controller-record.ts';
import { Refusals } from './handshake-refusals.ts';
import { denied, isDone, Signing } from './sign.ts';
import { Credentials } from '#store/credentials.ts';
import { AgentRelay } from './relay.ts';
import { createPeopleApi, type PeopleApi } from './people/app.ts';
import { SecretsApi } from './secrets.ts';
import { KeyApi } from '#controller/keys/key-api.ts';
import { Keyring } from '#controller/keys/keyring.ts';
import { EtcdTlsCheck } from '#controller/store/check-etcd-tls.ts';
import { startSweeping } from '#controller/maintenance/expired-tokens.ts';

const atOnce = 16;
const maxQueued = 1024;
const maxIssuers = 4096;
const waitingRetryS = 5;
const retryMs = 1000;

export type ApiOutcome = 'issued' | 'waiting' | 'unauthenticated' | 'limited' | 'refused' | 'failed';

export interface ApiOptions {
  store: Store;
  clock: Clock;
  random: Random;
  log: Log;
  clusterId: string;
  authorities: CaDirectory;
  audit: AuditChain;
  /** `host:port`; port 0 lets the kernel choose. */
  listen: string;
  /** Further DNS names and addresses of the API, besides its listen address. */
  names?: readonly string[];
  /** The store's endpoints for joining machines. */
  endpoints: () => readonly string[];
  /** The store's endpoints for this controller; by default the same. */
  members?: () => readonly string[];
  leafLifetimeMs?: number;
  /** Those of the images that the cluster needs; undefined if that is unknown now. */
  neededImages?: (images: readonly string[]) => string[] | undefined;
  /** Called once for each request to join or for a certificate. */
  onOutcome?: (outcome: ApiOutcome) => void;
  /** From the first byte of a request to its last; 10 s by default. */
  requestTimeoutMs?: number;
}

export interface Api {
  /** The actual address: for port 0 the kernel chose the port. */
  address: { host: string; port: number };
  /** For the logins of registries. */
  vault: Vault;
  /** Those for people, each as `METHOD PATH`. */
  routes: readonly string[];
  /** Reports in this controller's record whether it trusts the store. */
  noteTrust(refusal: StoreRefusal | undefined): void;
  /** Reports the state of its backups there. */
  noteBackup(status: Controller['backup']): void;
  /** Stops listening, gives open requests 5 s, then closes the rest. */
  close(): Promise<void>;
}

/** Starts the API, even if the store is unreachable. Rejects with `port_taken` if it cannot listen. */
export async function createApi(options: ApiOptions): Promise<Api> {
  const { authorities, clock, clusterId, names = [] } = options;
  const known = followCluster(options);
  let distrust: Controller['distrust'];
  const refusals = new Refusals(options);
  const signing = new Signing({ ...options, known });
  const know: Listener['know'] = (socket, client) => listener.know(socket, client);
  const relay = new AgentRelay(options);
  const keyring = new Keyring({ ...options, known, isTrusted: () => !distrust });
  await keyring.open();
  const keys = new KeyApi({ ...options, known, isTrusted: () => !distrust, keyring, refusals });
  const vault = new Vault({ ...options, keys: keyring });
  const secrets = new SecretsApi({ ...options, know, refusals, keys, vault });
  const joining = new Joining({ ...options, known }, signing);
  const people = await createPeopleApi({ ...options, know, relay, secrets, keys, refusals, vault, credentials: new Credentials(options) });
  const handler = new Handler({ ...options, known, refusals, signing, secrets, keys, joining, people });
  const listener: Listener = await openListener({
    ...options,
    names,
    requestTimeoutMs: options.requestTimeoutMs ?? 10_000,
    onRequest: (request, response) => handler.handle(request, response),
    nodeOf: (socket) => handler.nodeOf(socket),
    onDropped: (remote, reason) => handler.dropped(remote, reason),
  }).catch(async (error: unknown) => {
    people.close();
    secrets.close();
    await relay.close().finally(() => known.close());
    throw error;
  });
  const endpoints = options.members ?? options.endpoints;
  const etcdTlsCheck = new EtcdTlsCheck({ endpoints, authorities, clusterId, clock, onChange: () => presence.tell() });
  const presence = announce({
    ...options,
    ofOurStore: () => known.ofOurStore(),
    api: () => advertised(options.listen, names, listener.address.port),
    caIds: () => authorities.caIds(),
    masterKeyIds: () => keyring.reported(),
    storeTrust: () => etcdTlsCheck.current(),
    distrust: () => distrust,
  });
  const watch = authorities.onChange(() => presence.tell());
  keyring.start(() => presence.tell());
  const sweep = startSweeping(options);
  return {
    address: listener.address,
    vault,
    routes: people.routes,
    noteTrust: (refusal) => {
      distrust = refusal && explainDistrust(refusal);
      presence.tell();
    },
    noteBackup: (status) => presence.noteBackup(status),
    close: async () => {
      watch.cancel();
      sweep.cancel();
      await keyring.close();
      await etcdTlsCheck.close();
      await presence.close();
      people.close();
      await listener.close();
      await relay.close();
      secrets.close();
      await handler.idle();
      await signing.close();
      await refusals.flush();
      known.close();
    },
  };
}

/** The cached records, whose CAs reach the CA directory. */
function followCluster(options: ApiOptions): ClusterCache {
  const { clock, log } = options;
  const authorityWatch = new AuthorityWatch(options);
  let isClosed = false;
  const learn = (reading: Promise<void>): void => {
    reading.catch((error: unknown) => {
      log.warn({ err: error }, 'the signing CA of the cluster is not known yet');
      if (!isClosed) clock.after(retryMs, () => learn(authorityWatch.refresh()));
    });
  };
  const known = openClusterCache({ ...options, onAuthorities: (kv) => learn(authorityWatch.take(kv)) });
  const close = (): void => {
    isClosed = true;
    known.close();
  };
  return { ...known, close };
}

/** Other programs show this reason, so it can't speak of "this program". */
function explainDistrust(refusal: StoreRefusal): Controller['distrust'] {
  return explainReason(refusal.code === 'newer_format' ? withDetails(refusal, { program: `the controller on ${hostname()}` }) : refusal);
}

interface Answer {
  status: number;
  body?: object;
}

interface HandlerOptions extends ApiOptions {
  known: ClusterCache;
  refusals: Refusals;
  signing: Signing;
  joining: Joining;
  secrets: SecretsApi;
  keys: KeyApi;
  people: PeopleApi;
}

/** A node that was authenticated by its certificate. */
interface Caller {
  nodeId: string;
  spiffeId: string;
  fingerprint: string;
  /** The certificate is revoked, but may be used to replace itself. */
  revoked: boolean;
}

class Handler {
  readonly #options: HandlerOptions;
  readonly #failures: FailureLimit;
  /** By node: requests with a stolen key could fill the store, and push other acts out of the audit. */
  readonly #asked: FailureLimit;
  /** By node: requests for secrets, which write nothing. */
  readonly #fetched: FailureLimit;
  readonly #certificates = new PQueue({ concurrency: atOnce });
  /** Separate, as anyone may ask to join: nodes must not wait behind them. */
  readonly #joins = new PQueue({ concurrency: atOnce });
  /** Checks of callers. */
  readonly #slices = new Slices();
  /** By fingerprint of a node's certificate. */
  readonly #issuers = new Map<string, string>();

  constructor(options: HandlerOptions) {
    this.#options = options;
    this.#failures = new FailureLimit({ clock: options.clock, burst: 20, refillMs: 3000, maxAddresses: 4096 });
    this.#asked = new FailureLimit({ clock: options.clock, burst: 1000, refillMs: 10_000, maxAddresses: 4096 });
    this.#fetched = new FailureLimit({ clock: options.clock, burst: 1000, refillMs: 200, maxAddresses: 4096 });
  }

  /** Rejects if not even a refusal can be sent. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A client that disconnects early is no error of ours, but without a listener it would be an uncaught exception.
    request.on('error', () => undefined);
    response.on('error', () => undefined);
    const requestId = this.#options.random.hex(8);
    const remote = remoteOf(request);
    const log = this.#options.log.child({ request_id: requestId, remote });
    let answer: Answer;
    if (!Object.values<string>(paths).includes(request.url?.split('?')[0] ?? '')) return this.#options.people.handle(request, response);
    if (request.method === 'POST' && (request.url === paths.secrets || request.url === paths.masterKey))
      return this.#options.secrets.handle(request, response);
    try {
      answer = await this.#answer(request, log);
    } catch (thrown) {
      answer = this.#refusal(thrown, { requestId, remote, log });
    }
    const text = answer.body === undefined ? '' : `${JSON.stringify(answer.body)}\n`;
    const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text), 'cache-control': 'no-store' };
    // Do not wait for the rest of a refused body.
    response.writeHead(answer.status, request.complete ? headers : { ...headers, connection: 'close' }).end(text);
  }

  /** Id of the node that a connection belongs to, if that is certain now. Its requests are checked again. */
  nodeOf(socket: TLSSocket): string | undefined {
    try {
      return this.#callerOf(socket, true).nodeId;
    } catch {
      return undefined;
    }
  }

  /** Logs a connection that ended before a request. */
  dropped(remote: string, reason: string): void {
    if (this.#failures.fail(senderOf(remote)) !== 'limited') this.#options.log.warn({ remote, reason }, 'dropped an API connection');
  }

  /** Resolves when all open work is done. */
  async idle(): Promise<void> {
    await Promise.all([this.#certificates.onIdle(), this.#joins.onIdle()]);
  }

  async #answer(request: IncomingMessage, log: Log): Promise<Answer> {
    const route = `${request.method} ${request.url?.split('?')[0]}`;
    if (route === `GET ${paths.health}`) return { status: 200, body: { status: 'ok' } };
    if (route === `GET ${paths.ca}`) return { status: 200, body: { bundle_pem: this.#options.authorities.bundlePem() } };
    if (route === `POST ${paths.join}`) return this.#join(request, log);
    if (route === `POST ${paths.keyOfPeer}`) {
      if (!this.#options.keys.isController(request.socket as TLSSocket)) throw new Unauthenticated('no_controller', 'anonymous');
      return { status: 200, body: await this.#options.keys.keyOfPeer(readKeyId(await readBody(request)), remoteOf(request)) };
    }
    if (route === `GET ${paths.cluster}`) {
      this.#callerOf(request.socket as TLSSocket);
      return { status: 200, body: this.#facts() };
    }
    const routes = [
      paths.certificates,
      paths.refusals,
      paths.debug,
      paths.images,
      paths.instanceSecrets,
      paths.login,
      paths.pushes,
      paths.routeSecrets,
      paths.volumes,
    ];
    if (!routes.some((path) => route === `POST ${path}`)) return unknownRoute;
    const caller = await this.#slices.run(() => this.#callerOf(request.socket as TLSSocket, route === `POST ${paths.certificates}`));
    if (route === `POST ${paths.images}`) return this.#images(caller, await readBody(request, imagesBytes));
    const body = await readBody(request);
    if (route === `POST ${paths.debug}`) return this.#debugged(caller, body);
    if (route === `POST ${paths.instanceSecrets}`) return this.#secrets(caller, readInstanceSecretsRequest(body), log);
    if (route === `POST ${paths.login}`) return this.#secrets(caller, readLoginRequest(body), log);
    if (route === `POST ${paths.routeSecrets}`) return this.#secrets(caller, readRouteSecretRequest(body), log);
    if (route === `POST ${paths.pushes}`) return this.#pushed(caller, body);
    if (route === `POST ${paths.volumes}`) return this.#volumeDeleted(caller, body);
    return route === `POST ${paths.certificates}` ? this.#certificate(caller, body, log) : this.#refused(caller, body);
  }

  async #join(request: IncomingMessage, log: Log): Promise<Answer> {
    const { joining, authorities, endpoints, listen, names = [], onOutcome } = this.#options;
    // Read the whole body first, so that the response time reveals nothing, and a client that still writes can read the response.
    const asked = readJoinRequest(await readBody(request));
    const remote = remoteOf(request);
    const isStoreLocal = endpoints().every((endpoint) => isLocalHost(new URL(endpoint).hostname));
    // A machine elsewhere that got a store at 127.0.0.1 would join and never appear.
    if (isStoreLocal && !isLocalHost(remote))
      throw new PhotonError('invalid_config', 'this controller knows only local addresses of the store', {
        next: "Set store_endpoints in the controller's [api]",
      });
    const isApiLocal = advertised(listen, names, 443).every((url) => isLocalHost(new URL(url).hostname));
    const outcome = await queued(this.#joins, () => joining.join(asked, remote, isStoreLocal || isApiLocal));
    if ('waitingKeySha256' in outcome) {
      onOutcome?.('waiting');
      return { status: 202, body: { retry_after_s: waitingRetryS, key_sha256: outcome.waitingKeySha256 } };
    }
    const { leaf, chainPem, nodeId } = outcome.joined;
    onOutcome?.('issued');
    log.info({ node_id: nodeId, machine_id: asked.machine_id, fingerprint_sha256: leaf.fingerprintSha256 }, 'a machine joined');
    const identity = { node_id: nodeId, cert_pem: leaf.certPem, chain_pem: chainPem, bundle_pem: authorities.bundlePem() };
    return { status: 200, body: { ...identity, ...this.#facts() } };
  }

  async #certificate(caller: Caller, body: Buffer, log: Log): Promise<Answer> {
    const { service, csr_pem: csrPem, in_use_sha256: inUse } = readCertificateRequest(body);
    const counted = this.#asked.fail(caller.nodeId);
    if (counted === 'last')
      log.warn({ node_id: caller.nodeId }, 'this node requests too many certificates; it gets only a few from now on');
    if (counted === 'limited') {
      this.#options.onOutcome?.('limited');
      return limited;
    }
    if (caller.revoked && service !== undefined) throw new Unauthenticated('revoked', caller.spiffeId);
    const ask = { nodeId: caller.nodeId, shown: caller.fingerprint, csrPem };
    const { leaf, chainPem } = await queued(this.#certificates, () =>
      this.#options.signing.sign({ ...ask, ...(service !== undefined && { service }), ...(inUse !== undefined && { inUse }) }),
    );
    const { subject, serial, fingerprintSha256: fingerprint } = leaf;
    log.info({ node_id: caller.nodeId, subject, serial, fingerprint_sha256: fingerprint }, 'issued a certificate');
    this.#options.onOutcome?.('issued');
    const { authorities, known } = this.#options;
    const certificate = { cert_pem: leaf.certPem, chain_pem: chainPem, bundle_pem: authorities.bundlePem() };
    return { status: 200, body: { ...certificate, controllers: known.controllers() } satisfies CertificateAnswer };
  }

  /** The node learns the cause of a failure, as people read it in the reason of its instance or route. */
  async #secrets(
    { nodeId, spiffeId: actor }: Caller,
    asked: InstanceSecretsRequest | LoginRequest | RouteSecretRequest,
    log: Log,
  ): Promise<Answer> {
    const { refusals, secrets } = this.#options;
    const read = (): Promise<object> => {
      if (!('service' in asked)) return secrets.ofRoute(nodeId, asked);
      return 'registry' in asked ? secrets.loginOf(nodeId, asked) : secrets.ofInstance(nodeId, asked);
    };
    if (this.#fetched.fail(nodeId) === 'limited') return limited;
    try {
      return { status: 200, body: await queued(this.#certificates, read) };
    } catch (thrown) {
      const error = asPhotonError(thrown);
      if (error.code === 'internal') throw error;
      const isDenied = error.code === 'api_denied';
      if (isDenied) refusals.note({ actor, action: 'secret_refused', subject: `node/${nodeId}`, reason: 'not assigned' });
      log.warn({ node_id: nodeId, ...asked, err: error }, 'could not give a node the secrets of an instance or a route');
      return { status: isDenied ? 403 : 503, body: { code: error.code, message: error.describe(), next: error.next } };
    }
  }

  /** The node is the actor: it states who the person is, and could state anything. */
  async #debugged({ nodeId, spiffeId: actor }: Caller, body: Buffer): Promise<Answer> {
    const { clusterId, store } = this.#options;
    const { command, instance_id: instance, service, user } = readDebugReport(body);
    if (this.#asked.fail(nodeId) === 'limited') return limited;
    const { kv } = await store.get(keyOf(clusterId, 'assignment', nodeId, service, instance));
    if (!kv) throw denied(`the instance ${service}/${instance} is not assigned to the node ${nodeId}`);
    return this.#record({ actor, action: 'debug_requested', subject: `instance/${service}/${instance}`, reason: `${user}: ${command}` });
  }

  /** As above: the node is the actor. */
  async #volumeDeleted({ nodeId, spiffeId: actor }: Caller, body: Buffer): Promise<Answer> {
    const { user, volume } = readVolumeReport(body);
    if (this.#asked.fail(nodeId) === 'limited') return limited;
    return this.#record({ actor, action: 'volume_delete_requested', subject: `volume ${volume} on ${nodeId}`, reason: user });
  }

  /** As above: the node is the actor. */
  async #pushed({ nodeId, spiffeId: actor }: Caller, body: Buffer): Promise<Answer> {
    const { image, name, user } = readPushReport(body);
    if (this.#asked.fail(nodeId) === 'limited') return limited;
    const reason = `${user}: ${name}`.slice(0, 512);
    return this.#record({ actor, action: 'image_push_requested', subject: `image ${image} on ${nodeId}`, reason });
  }

  async #record(act: Omit<Act, 'result'>): Promise<Answer> {
    if (!isDone(await this.#options.audit.commit({ writes: [] }, [{ ...act, result: 'done' }])))
      throw new PhotonError('conflict', 'the audit has changed');
    return { status: 204 };
  }

  #images({ nodeId }: Caller, body: Buffer): Answer {
    const images = readImages(body);
    if (this.#asked.fail(nodeId) === 'limited') return limited;
    const needed = this.#options.neededImages?.(images);
    return { status: 200, body: { ...(needed && { needed }) } satisfies ImagesAnswer };
  }

  #refused(caller: Caller, body: Buffer): Answer {
    const { clusterId, refusals } = this.#options;
    for (const { service, peer, reason, count } of readRefusals(body)) {
      const subject = spiffeId({ clusterId, kind: 'service', name: service });
      refusals.note({ actor: peer ?? 'anonymous', action: 'handshakes_refused', subject: `${subject} on ${caller.nodeId}`, reason, count });
    }
    return { status: 204 };
  }

  /** Authenticates the caller by its certificate. A revoked one is accepted only if its owner may replace it now. Throws NotANode. */
  #callerOf(socket: TLSSocket, mayReplace = false): Caller {
    const { authorities, known, clusterId, clock } = this.#options;
    const rules = {
      anchors: [],
      clusterId,
      now: clock.now(),
      tls: {
        authorized: socket.authorized,
        error: socket.authorizationError === undefined ? undefined : String(socket.authorizationError),
      },
    };
    const chain = presentedLeaf(socket);
    const verdict = verifyPeer(chain, { ...rules, revoked: new Set<string>() });
    if (!verdict.ok) throw new Unauthenticated(verdict.reason, 'anonymous');
    const { identity, spiffeId: id, fingerprintSha256: fingerprint } = verdict;
    // TLS has checked the chain when the connection began, and against all roots in the directory: one of them may be retired by now.
    const issuer = this.#issuerOf(chain[0] as Buffer, fingerprint);
    if (!authorities.trusted().some(({ issuing }) => issuing.caId === issuer)) throw new Unauthenticated('untrusted_ca', 'anonymous');
    if (identity.kind !== 'node') throw new Unauthenticated('wrong_kind', id);
    const revoked = known.revoked.has(fingerprint);
    const record = known.revocationOf(fingerprint);
    if (revoked && (!record || record.reissue === false))
      throw new Unauthenticated('revoked', id, joinAgain(identity.name, record?.reason));
    if (revoked && !mayReplace) throw new Unauthenticated('revoked', id);
    return { nodeId: identity.name, spiffeId: id, fingerprint, revoked };
  }

  /**
   * Id of the CA that signed this certificate. Cached, as finding it costs as much as a signature, and nodes use the same certificate for
   * weeks.
   */
  #issuerOf(leaf: Buffer, fingerprint: string): string | undefined {
    const known = this.#issuers.get(fingerprint);
    if (known !== undefined) return known;
    const certificate = new X509Certificate(leaf);
    const { authorities } = this.#options;
    const found = authorities.trusted().find(({ issuing }) => certificate.verify(issuing.certificate.publicKey))?.issuing.caId;
    if (this.#issuers.size >= maxIssuers) this.#issuers.clear();
    if (found !== undefined) this.#issuers.set(fingerprint, found);
    return found;
  }

  #facts(): ClusterFacts {
    const { clusterId, known, endpoints } = this.#options;
    const environment = known.environment();
    if (environment === undefined) throw new PhotonError('store_unreachable', 'the record of the cluster is not known yet');
    return { cluster_id: clusterId, environment, endpoints: [...endpoints()], controllers: known.controllers() };
  }

  #refusal(thrown: unknown, { requestId, remote, log }: { requestId: string; remote: string; log: Log }): Answer {
    const { refusals, onOutcome } = this.#options;
    if (thrown instanceof WrongToken || thrown instanceof Unauthenticated) return this.#unauthenticated(thrown, { requestId, remote, log });
    const error = asPhotonError(thrown);
    const answer = answerOf(error, requestId);
    onOutcome?.(answer.status < 500 ? 'refused' : 'failed');
    if (answer.status >= 500) log.error({ reason: error.code, err: error }, 'could not answer a request');
    else {
      log.warn({ reason: error.code, err: error }, 'refused a request');
      const what =
        error instanceof SpentToken
          ? { action: 'token_refused', reason: error.message }
          : { action: 'certificate_refused', reason: error.code };
      refusals.note({ actor: 'anonymous', subject: remote, ...what });
    }
    return answer;
  }

  #unauthenticated(
    thrown: WrongToken | Unauthenticated,
    { requestId, remote, log }: { requestId: string; remote: string; log: Log },
  ): Answer {
    const { refusals, onOutcome } = this.#options;
    const [action, reason, actor] =
      thrown instanceof Unauthenticated
        ? ['certificate_refused', thrown.reason, thrown.actor]
        : ['token_refused', 'wrong_token', 'anonymous'];
    refusals.note({ actor, action, subject: remote, reason });
    const counted = this.#failures.fail(senderOf(remote));
    onOutcome?.(counted === 'limited' ? 'limited' : 'unauthenticated');
    if (counted === 'limited') return limited;
    const more = counted === 'last' ? '; further failures from this address get 429 and are not logged for now' : '';
    log.warn({ reason }, `refused an unauthenticated caller${more}`);
    const details = thrown instanceof Unauthenticated ? thrown.details : undefined;
    return { status: 401, body: { code: 'api_denied', message: 'denied', ...details, request_id: requestId } };
  }
}

/** The response for a node with a revoked certificate, which must join again. A secured store no longer lets it read the reason. */
function joinAgain(nodeId: string, reason: string | undefined): object {
  const next = `To have this machine join again: photoncloud-ctl node token create --node ${nodeId} --replace`;
  const message =
    reason === nodeDeleted ? 'an operator deleted this node' : `the certificate of the node ${nodeId} is revoked and will not be replaced`;
  return { code: 'identity_revoked', message, next };
}

function queued<T>(queue: PQueue, run: () => Promise<T>): Promise<T> {
  if (queue.size >= maxQueued) throw new PhotonError('store_unreachable', `${maxQueued} requests are waiting already`);
  return queue.add(run);
}

/** The caller is not a node of this cluster, or no longer. */
class Unauthenticated extends Error {
  readonly reason: string;
  readonly actor: string;
  /** Additional fields of the response. */
  readonly details: object | undefined;

  constructor(reason: string, actor: string, details?: object) {
    super(reason);
    this.reason = reason;
    this.actor = actor;
    this.details = details;
  }
}

/** Codes for errors in the request itself. */
const requestErrors: ReadonlySet<ErrorCode> = new Set(['invalid_argument', 'too_large', 'certificate_invalid', 'identity_taken']);

/** Errors in the request are returned to the caller; other reasons appear only in the log. */
function answerOf(error: PhotonError, requestId: string): Answer {
  const seeLog = `; see the controller's log (request ${requestId})`;
  if (requestErrors.has(error.code)) {
    const status = error.code === 'too_large' ? 413 : error.code === 'identity_taken' ? 409 : 400;
    return { status, body: { code: error.code, message: error.message, next: error.next, request_id: requestId } };
  }
  if (error.code === 'api_denied') return { status: 403, body: { code: 'api_denied', message: `refused${seeLog}`, request_id: requestId } };
  return { status: 503, body: { code: 'api_unreachable', message: `not possible now${seeLog}`, request_id: requestId } };
}

const limited: Answer = { status: 429, body: { code: 'api_denied', message: 'denied' } };
const unknownRoute: Answer = { status: 404, body: { code: 'not_found', message: `known paths: ${Object.values(paths).join(', ')}` } };

function remoteOf(request: IncomingMessage): string {
  return (request.socket.remoteAddress ?? 'unknown').replace(/^::ffff:|%.*$/g, '');
}
