// The routes for machines: joining, certificates, trusted roots, secrets of instances. src/api/protocol.ts defines
// them.
// Guarantees: a caller without a valid node certificate or token gets 401, whatever else is wrong; sizes and open work
// are limited. join.ts, sign.ts and secrets.ts decide what a caller gets.
import type { TLSSocket } from 'node:tls';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import PQueue from 'p-queue';
import {
  type CertificateAnswer,
  type ClusterFacts,
  type ImagesAnswer,
  type KeyNeededAnswer,
  paths,
} from '#api/protocol.ts';
import { isLocalHost } from '#model/core/address.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { spiffeId } from '#pki/spiffe.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { Log, Store } from '#platform/ports.ts';
import { Slices } from '#platform/time/time-slices.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import type { KeyApi } from '#controller/secrets/key-api.ts';
import type { Repositories } from '#controller/backups/repositories.ts';
import type { Joining } from '#controller/nodes/join.ts';
import {
  type Answer,
  limited,
  MachineCallers,
  type MachineCallersOptions,
  type NodeCaller,
  remoteOf,
  Unauthenticated,
} from './machine-callers.ts';
import { readAddresses, withSource, writeSource } from '#controller/nodes/node-addresses.ts';
import { fromFastify } from '#controller/api/http/errors.ts';
import * as bodies from '#controller/api/http/request-body.ts';
import type { SecretsApi } from '#controller/secrets/secrets-api.ts';
import { denied, type Signing } from '#controller/certificates/sign.ts';
import { advertised } from '#controller/api/http/tls-listener.ts';
import type { LogRelay } from '#controller/logs/relay.ts';
import { batchBytes } from '#plan/logs/forwarding.ts';
import { isDone } from '#store/commit.ts';
import type { ImageSource } from '#plan/images/sources.ts';

const atOnce = 16;
const maxQueued = 1024;
const waitingRetryS = 5;

export interface MachineOptions extends Omit<MachineCallersOptions, 'known' | 'refusals'> {
  store: Store;
  audit: AuditChain;
  /** `host:port`; port 0 lets the kernel choose. */
  listen: string;
  /** Further DNS names and addresses of the API, besides its listen address. */
  names?: readonly string[];
  /** The store's endpoints for joining machines. */
  endpoints: () => readonly string[];
  /** Those of the images that the cluster needs; undefined if that is unknown now. */
  neededImages?: (images: readonly string[]) => string[] | undefined;
  /** The agents that may send an image to a node; undefined if that is unknown now. */
  imageSources?: (image: string, receiver: string) => ImageSource[] | undefined;
}

interface RoutesOptions extends MachineOptions, MachineCallersOptions {
  signing: Signing;
  joining: Joining;
  secrets: SecretsApi;
  keys: KeyApi;
  repositories: Repositories;
  logs: LogRelay;
}

type NodeHandler = (caller: NodeCaller, body: unknown, log: Log) => Answer | Promise<Answer>;

/** The routes for machines. Its rate limits count each request with `fail`, even a successful one. */
export class MachineRoutes {
  readonly callers: MachineCallers;
  readonly #options: RoutesOptions;
  /** By node: requests with a stolen key could fill the store, and push other acts out of the audit log. */
  readonly #requestLimit: FailureLimit;
  /** By node: requests for secrets and addresses, which write nothing. */
  readonly #readLimit: FailureLimit;
  /**
   * By sender and receiver of an image: a receiver makes its sender ask, and must use up no other limit of that node.
   */
  readonly #imageSourceLimit: FailureLimit;
  /** By node: each change of its address changes the firewall of all nodes. */
  readonly #addressChangeLimit: FailureLimit;
  readonly #certificates = new PQueue({ concurrency: atOnce });
  /** Separate, as anyone may ask to join: nodes must not wait behind them. */
  readonly #joins = new PQueue({ concurrency: atOnce });
  /** Checks of callers. */
  readonly #slices = new Slices();

  constructor(options: RoutesOptions) {
    this.#options = options;
    this.callers = new MachineCallers(options);
    this.#requestLimit = new FailureLimit({ clock: options.clock, burst: 1000, refillMs: 10_000, maxAddresses: 4096 });
    this.#imageSourceLimit = new FailureLimit({ clock: options.clock, burst: 100, refillMs: 1000, maxAddresses: 4096 });
    this.#addressChangeLimit = new FailureLimit({
      clock: options.clock,
      burst: 10,
      refillMs: 60_000,
      maxAddresses: 4096,
    });
    this.#readLimit = new FailureLimit({ clock: options.clock, burst: 1000, refillMs: 200, maxAddresses: 4096 });
  }

  /** Registers the routes for machines. As a Fastify plugin, they have their own error handler and body parser. */
  readonly plugin = async (app: FastifyInstance): Promise<void> => {
    const { authorities, keys, secrets } = this.#options;
    app.removeAllContentTypeParsers();
    app.addContentTypeParser('*', { parseAs: 'buffer' }, async (_: FastifyRequest, body: Buffer) =>
      bodies.parseBody(body),
    );
    app.setErrorHandler((thrown, request, reply) => {
      // Do not wait for the rest of a refused body.
      if (!request.raw.complete && request.raw.httpVersionMajor === 1) reply.header('connection', 'close');
      void send(reply, this.callers.refusal(fromFastify(thrown), request));
    });
    // Through the Caddy of the dashboard, a machine would seem to join from the controller's own address.
    app.addHook('onRequest', async ({ headers }, reply) => {
      if (headers['x-forwarded-host'] === undefined) return undefined;
      return send(reply, {
        status: 404,
        body: { code: 'not_found', message: "machines must use a controller's own address, not a proxy" },
      });
    });
    app.get(paths.health, async () => ({ status: 'ok' }));
    app.get(paths.ca, async () => ({ bundle_pem: authorities.bundlePem() }));
    app.post(paths.join, async (request, reply) => send(reply, await this.#join(request)));
    const admitController = async ({ socket }: FastifyRequest): Promise<void> => {
      if (!keys.isController(socket as TLSSocket)) throw new Unauthenticated('no_controller', 'anonymous');
    };
    app.post(paths.keyOfPeer, { onRequest: admitController }, (request) =>
      keys.keyOfPeer(bodies.readKeyId(request.body), remoteOf(request)),
    );
    const admitted = new WeakMap<FastifyRequest, NodeCaller>();
    const onRequest = async (request: FastifyRequest): Promise<void> => {
      const mayReplace = request.routeOptions.url === paths.certificates;
      admitted.set(
        request,
        await this.#slices.run(() => this.callers.callerOf(request.socket as TLSSocket, mayReplace)),
      );
    };
    const forNodes = (path: string, answer: NodeHandler, limits: { bodyLimit?: number } = {}): unknown =>
      app.post(path, { ...limits, onRequest }, async (request, reply) =>
        send(reply, await answer(admitted.get(request) as NodeCaller, request.body, this.callers.logOf(request))),
      );
    const forSecrets = <R extends object>(
      path: string,
      read: (body: unknown) => R,
      give: (node: string, asked: R) => Promise<object>,
    ) => forNodes(path, (caller, body, log) => this.#secrets(caller, read(body), log, give));
    app.get(paths.cluster, { onRequest }, (request) => {
      this.#noteSource((admitted.get(request) as NodeCaller).nodeId, request);
      return this.#facts();
    });
    app.get(paths.repository, { onRequest }, (request, reply) =>
      this.#repository(admitted.get(request) as NodeCaller, request, reply),
    );
    forNodes(paths.certificates, (caller, body, log) => this.#certificate(caller, body, log));
    forNodes(paths.refusals, (caller, body) => this.#auditRefusedHandshakes(caller, body));
    forNodes(paths.debug, (caller, body) => this.#auditDebug(caller, body));
    forNodes(paths.pushes, (caller, body) => this.#auditPush(caller, body));
    forNodes(paths.volumes, (caller, body) => this.#auditVolumeDeletion(caller, body));
    forNodes(paths.logBatches, (caller, body) => this.#logs(caller, body), { bodyLimit: 4 * batchBytes });
    forNodes(paths.addresses, (caller, body) => this.#addresses(caller, body));
    forNodes(paths.images, (caller, body) => this.#images(caller, body), { bodyLimit: bodies.imagesBytes });
    forNodes(paths.imageSources, (caller, body) => this.#imageSources(caller, body));
    forSecrets(paths.instanceSecrets, bodies.readInstanceSecretsRequest, (node, asked) =>
      secrets.ofInstance(node, asked),
    );
    forSecrets(paths.backupKeys, bodies.readBackupKeysRequest, (node, asked) => secrets.ofOrder(node, asked));
    forSecrets(paths.login, bodies.readLoginRequest, (node, asked) => secrets.loginOf(node, asked));
    forSecrets(paths.routeSecrets, bodies.readRouteSecretRequest, (node, asked) => secrets.ofRoute(node, asked));
  };

  /** Resolves when all open work is done. */
  async idle(): Promise<void> {
    await Promise.all([this.#certificates.onIdle(), this.#joins.onIdle()]);
  }

  /**
   * Handles the request of a machine to join, and responds with its certificate and the facts of the cluster. Responds
   * 202 while the machine waits for approval, and 428 if it must first send a WireGuard key.
   */
  async #join(request: FastifyRequest): Promise<Answer> {
    const { joining, authorities, endpoints, listen, names = [], onOutcome } = this.#options;
    const asked = bodies.readJoinRequest(request.body);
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
    if ('keyNeededFor' in outcome) {
      return { status: 428, body: { wireguard_range: outcome.keyNeededFor } satisfies KeyNeededAnswer };
    }
    const { leaf, chainPem, nodeId, wireguard } = outcome.joined;
    onOutcome?.('issued');
    const log = this.callers.logOf(request);
    log.info(
      { node_id: nodeId, machine_id: asked.machine_id, fingerprint_sha256: leaf.fingerprintSha256 },
      'a machine joined',
    );
    const identity = {
      node_id: nodeId,
      cert_pem: leaf.certPem,
      chain_pem: chainPem,
      bundle_pem: authorities.bundlePem(),
    };
    return { status: 200, body: { ...identity, ...this.#facts(), ...(wireguard && { wireguard }) } };
  }

  /**
   * Records a node's source address in the background: a node asks if it can't reach the store, as when a firewall
   * lacks its address.
   */
  #noteSource(nodeId: string, request: FastifyRequest): void {
    const { known, store } = this.#options;
    const node = known.node(nodeId);
    const record = node && withSource(node.record, remoteOf(request));
    if (!record || this.#addressChangeLimit.fail(nodeId) === 'limited') return;
    writeSource(store, node, record).catch((err: unknown) =>
      this.callers
        .logOf(request)
        .warn({ node_id: nodeId, err }, 'could not record the address from which a node connects'),
    );
  }

  /**
   * Signs a node's request for its own certificate or for that of a service. `fail` counts every request towards the
   * node's rate limit. A node whose certificate is revoked or not valid yet may only replace that one.
   */
  async #certificate(caller: NodeCaller, body: unknown, log: Log): Promise<Answer> {
    const { service, csr_pem: csrPem, in_use_sha256: inUse } = bodies.readCertificateRequest(body);
    const counted = this.#requestLimit.fail(caller.nodeId);
    if (counted === 'last')
      log.warn({ node_id: caller.nodeId }, 'this node requests too many certificates; it gets only a few from now on');
    if (counted === 'limited') {
      this.#options.onOutcome?.('limited');
      return limited;
    }
    if (caller.flaw && service !== undefined) throw new Unauthenticated(caller.flaw, caller.spiffeId);
    const isEarly = caller.flaw === 'not_yet_valid';
    const ask = { nodeId: caller.nodeId, shown: caller.fingerprint, isEarly, csrPem };
    const { leaf, chainPem } = await queued(this.#certificates, () =>
      this.#options.signing.sign({
        ...ask,
        ...(service !== undefined && { service }),
        ...(inUse !== undefined && { inUse }),
      }),
    );
    const { subject, serial, fingerprintSha256: fingerprint } = leaf;
    log.info({ node_id: caller.nodeId, subject, serial, fingerprint_sha256: fingerprint }, 'issued a certificate');
    this.#options.onOutcome?.('issued');
    const { authorities, known } = this.#options;
    const certificate = { cert_pem: leaf.certPem, chain_pem: chainPem, bundle_pem: authorities.bundlePem() };
    return { status: 200, body: { ...certificate, controllers: known.controllers() } satisfies CertificateAnswer };
  }

  /**
   * Answers a request for secrets. The node learns the cause of a failure, as users read it in the reason of its
   * instance or route.
   */
  async #secrets<R extends object>(
    { nodeId, spiffeId: actor }: NodeCaller,
    asked: R,
    log: Log,
    give: (node: string, asked: R) => Promise<object>,
  ): Promise<Answer> {
    const { refusals } = this.#options;
    if (this.#readLimit.fail(nodeId) === 'limited') return limited;
    try {
      return { status: 200, body: await queued(this.#certificates, () => give(nodeId, asked)) };
    } catch (thrown) {
      const error = asPhotonError(thrown);
      if (error.code === 'internal') throw error;
      const isDenied = error.code === 'api_denied';
      if (isDenied)
        refusals.note({ actor, action: 'secret_refused', subject: `node/${nodeId}`, reason: 'not assigned' });
      log.warn(
        { node_id: nodeId, ...asked, err: error },
        'could not give a node the secrets of an instance, a route or an order',
      );
      return {
        status: isDenied ? 403 : error.code === 'unsupported' ? 424 : 503,
        body: { code: error.code, message: error.describe(), next: error.next },
      };
    }
  }

  /** Upgrades a node's request to a connection that serves the backup repository of its order. */
  async #repository(caller: NodeCaller, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const socket = request.socket as TLSSocket;
    if (!(request.raw as { upgrade?: boolean }).upgrade)
      throw new PhotonError('invalid_argument', 'the request must ask for an upgrade');
    const asked = bodies.readBackupKeysRequest({ ...(request.query as object) });
    const answer = await this.#secrets(caller, asked, this.callers.logOf(request), async () => {
      const serve = await this.#options.repositories.admit(() => this.callers.callerOf(socket).nodeId, asked.order_id);
      reply.hijack().raw.detachSocket(socket);
      if (!socket.destroyed) serve(socket);
      return {};
    });
    return reply.sent ? reply : send(reply, answer);
  }

  /** Audits a debug session. The node is the actor: it states who the user is, and could state anything. */
  async #auditDebug({ nodeId, spiffeId: actor }: NodeCaller, body: unknown): Promise<Answer> {
    const { clusterId, store } = this.#options;
    const { command, instance_id: instance, service, user } = bodies.readDebugReport(body);
    if (this.#requestLimit.fail(nodeId) === 'limited') return limited;
    const { kv } = await store.get(keyOf(clusterId, 'assignment', nodeId, service, instance));
    if (!kv) throw denied(`the instance ${service}/${instance} is not assigned to the node ${nodeId}`);
    return this.#writeAudit({
      actor,
      action: 'debug_requested',
      subject: `instance/${service}/${instance}`,
      reason: `${user}: ${command}`,
    });
  }

  /** Audits the deletion of a volume, with the node as the actor. */
  async #auditVolumeDeletion({ nodeId, spiffeId: actor }: NodeCaller, body: unknown): Promise<Answer> {
    const { user, volume } = bodies.readVolumeReport(body);
    if (this.#requestLimit.fail(nodeId) === 'limited') return limited;
    return this.#writeAudit({
      actor,
      action: 'volume_delete_requested',
      subject: `volume ${volume} on ${nodeId}`,
      reason: user,
    });
  }

  /** Audits the push of an image, with the node as the actor. */
  async #auditPush({ nodeId, spiffeId: actor }: NodeCaller, body: unknown): Promise<Answer> {
    const { image, name, user } = bodies.readPushReport(body);
    if (this.#requestLimit.fail(nodeId) === 'limited') return limited;
    const reason = `${user}: ${name}`.slice(0, 512);
    return this.#writeAudit({ actor, action: 'image_push_requested', subject: `image ${image} on ${nodeId}`, reason });
  }

  async #writeAudit(act: Omit<Act, 'result'>): Promise<Answer> {
    if (!isDone(await this.#options.audit.commit({ writes: [] }, [{ ...act, result: 'done' }])))
      throw new PhotonError('conflict', 'the audit log has changed');
    return { status: 204 };
  }

  async #logs({ nodeId }: NodeCaller, body: unknown): Promise<Answer> {
    const delivery = await this.#options.logs.pass(nodeId, bodies.readLogBatch(body));
    return delivery ? { status: 200, body: delivery } : limited;
  }

  async #addresses({ nodeId }: NodeCaller, body: unknown): Promise<Answer> {
    const { peers } = bodies.readAddressesRequest(body);
    if (this.#readLimit.fail(nodeId) === 'limited') return limited;
    return { status: 200, body: { addresses: await readAddresses(this.#options, peers) } };
  }

  #images({ nodeId }: NodeCaller, body: unknown): Answer {
    const images = bodies.readImages(body);
    if (this.#requestLimit.fail(nodeId) === 'limited') return limited;
    const needed = this.#options.neededImages?.(images);
    return { status: 200, body: { ...(needed && { needed }) } satisfies ImagesAnswer };
  }

  #imageSources({ nodeId }: NodeCaller, body: unknown): Answer {
    const { image, receiver } = bodies.readImageSourcesRequest(body);
    if (
      this.#imageSourceLimit.fail(this.#options.known.node(receiver) ? `${nodeId} ${receiver}` : nodeId) === 'limited'
    )
      return limited;
    const sources = this.#options.imageSources?.(image, receiver);
    if (!sources)
      throw new PhotonError('store_unreachable', 'this controller does not know now which nodes have the image');
    return { status: 200, body: { sources } };
  }

  /** Adds the handshakes that a node's sidecars have refused to the audit log. */
  #auditRefusedHandshakes(caller: NodeCaller, body: unknown): Answer {
    const { clusterId, refusals } = this.#options;
    for (const { service, peer, reason, count } of bodies.readRefusals(body)) {
      const subject = spiffeId({ clusterId, kind: 'service', name: service });
      refusals.note({
        actor: peer ?? 'anonymous',
        action: 'handshakes_refused',
        subject: `${subject} on ${caller.nodeId}`,
        reason,
        count,
      });
    }
    return { status: 204 };
  }

  #facts(): ClusterFacts {
    const { clusterId, known, endpoints } = this.#options;
    const environment = known.environment();
    if (environment === undefined)
      throw new PhotonError('store_unreachable', 'the record of the cluster is not known yet');
    return {
      cluster_id: clusterId,
      environment,
      endpoints: [...endpoints()],
      controllers: known.controllers(),
      ...(known.isHardened() && { hardened: true }),
    };
  }
}

function send(reply: FastifyReply, { body, status }: Answer): FastifyReply {
  return reply.code(status).send(body);
}

function queued<T>(queue: PQueue, run: () => Promise<T>): Promise<T> {
  if (queue.size >= maxQueued) throw new PhotonError('store_unreachable', `${maxQueued} requests are waiting already`);
  return queue.add(run);
}
