// Gives secrets to users, and to the nodes of the instances that use them.
// Guarantees: a node gets exactly the versions that one of its assignments, routes or orders names, as the store itself
// has it now, and the login for its image. A user's reads, changes and refused requests are audited, and so is each
// internal certificate.
import { randomBytes } from 'node:crypto';
import type {
  BackupKeysAnswer,
  BackupKeysRequest,
  DigestsRequest,
  InstanceSecretsAnswer,
  InstanceSecretsRequest,
  PublicKeyRequest,
  LoginRequest,
  RouteSecretAnswer,
  RouteSecretRequest,
  SecretsAnswer,
  SecretsRequest,
} from '#api/protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { targetIn } from '#model/backups/backups.ts';
import type { Assignment, BackupRepository, VolumeOrder } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import {
  internalCa,
  isGitLogin,
  isLogReceiverSecret,
  type LoginTest,
  proxyKey,
  type SecretContent,
  type SecretId,
  secretKey,
  secretTitle,
} from '#model/secrets/secrets.ts';
import type { StoreInspector } from '#ops/core/context.ts';
import { signingCa } from '#plan/certificates/ca-record.ts';
import { hostsOfUrls } from '#plan/network/wireguard/addresses.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { hasRole, type Principal } from '#plan/access/principal.ts';
import { readJoined } from '#store/assignments.ts';
import { decryptContent, publicKeyOf } from '#store/secrets/age.ts';
import { loginIn } from '#plan/secrets/registry-logins.ts';
import { type ImageUser, loginRefusal, mayBuildFor, routeRefusal } from '#plan/secrets/node-access.ts';
import { blocksOf, deployerRate } from '#plan/secrets/size-limits.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { getRecord, getRecords } from '#store/read.ts';
import { currentLogin } from '#store/secrets/logins.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { checkReceiver } from '#controller/logs/receiver.ts';
import { keepReserve } from '#controller/store/reserve.ts';
import { checkLogin, tryLogin } from './registry-logins.ts';
import { runTrial, type TrialOptions } from './trials.ts';
import { denied } from '#controller/certificates/sign.ts';
import { digestsFor } from './tag-digests.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { mayCertify } from '#pki/ca/external.ts';
import type { Authority } from '#pki/ca/issue.ts';
import { createRouteCa, issueForRoute, readRouteCa, renewRouteCa } from '#pki/ca/route-ca.ts';
import { rotateBeforeMs } from '#plan/certificates/lifetime.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { matchesHost } from '#pki/x509/extensions.ts';
import { spiffeId } from '#pki/spiffe.ts';

export interface SecretsApiOptions extends TrialOptions {
  audit: AuditChain;
  authorities: CaDirectory;
  vault: Vault;
  refusals: Refusals;
  inspector?: StoreInspector;
}

/** A secret as a user has sent it: its value may be encrypted. */
type SentContent = Parameters<typeof decryptContent>[1];

export class SecretsApi {
  readonly #options: SecretsApiOptions;
  /** No node may push other acts out of the audit log, whose length is limited. */
  readonly #certificateLimit: FailureLimit;
  readonly #deployerLimit: FailureLimit;

  constructor(options: SecretsApiOptions) {
    this.#options = options;
    this.#certificateLimit = new FailureLimit({
      clock: options.clock,
      burst: 1000,
      refillMs: 10_000,
      maxAddresses: 4096,
    });
    this.#deployerLimit = new FailureLimit({ clock: options.clock, ...deployerRate, maxAddresses: 1 });
  }

  /**
   * Returns the secrets of an instance. The caller must authenticate the node. Throws `api_denied`, and as
   * `Vault.value`.
   */
  async ofInstance(nodeId: string, request: InstanceSecretsRequest): Promise<InstanceSecretsAnswer> {
    return this.#ofApp(await this.#assignment(nodeId, request));
  }

  /** Returns the repository's password and the app's secrets for an order. The rules of `ofInstance` apply. */
  async ofOrder(nodeId: string, { order_id: id }: BackupKeysRequest): Promise<BackupKeysAnswer> {
    const { app = {}, repository } = await this.orderOf(nodeId, id);
    return {
      keys: { password: await this.#options.vault.repositoryPassword(repository.path) },
      ...(await this.#ofApp(app)),
    };
  }

  /** Reads an order of the node that names a repository. Throws `api_denied`. */
  async orderOf(nodeId: string, id: string): Promise<VolumeOrder & { repository: BackupRepository }> {
    const { clusterId, store } = this.#options;
    const [node, { kv }] = await Promise.all([
      store.get(keyOf(clusterId, 'node', nodeId)),
      store.get(keyOf(clusterId, 'volume-order', nodeId, id)),
    ]);
    const order = node.kv && parseRecord(clusterId, 'volume-order', kv);
    if (!order?.repository) throw denied(`the node ${nodeId} has no order ${id} with a repository`);
    return { ...order, repository: order.repository };
  }

  async #ofApp(app: Pick<Assignment, 'run' | 'stack'>): Promise<InstanceSecretsAnswer> {
    const { vault } = this.#options;
    const used = secretsOf(app).flatMap(({ version, ...id }) => (version === undefined ? [] : [{ ...id, version }]));
    const secrets: InstanceSecretsAnswer['secrets'] = [];
    // One after another: the answers to hundreds of reads would arrive together, and block the event loop.
    for (const id of used)
      secrets.push({ name: id.name, version: id.version, value: (await vault.value(id)).toString('base64') });
    return { secrets };
  }

  /**
   * Returns the registry login for the image of an instance or an order, or for a build of a stack. The rules of
   * `ofInstance` apply.
   */
  async loginOf(nodeId: string, { registry, ...request }: LoginRequest): Promise<ClusterLogin> {
    const { clusterId, store } = this.#options;
    if ('stack' in request) {
      const [node, stack] = await Promise.all([
        store.get(keyOf(clusterId, 'node', nodeId)),
        store.get(keyOf(clusterId, 'stack', request.stack)),
      ]);
      if (mayBuildFor(parseRecord(clusterId, 'node', node.kv), parseRecord(clusterId, 'stack', stack.kv)))
        return currentLogin(this.#options, registry, request.stack);
      throw denied(`the node ${nodeId} is no builder, or the stack ${request.stack} follows no repository`);
    }
    const assignment = await ('order_id' in request
      ? this.#orderedImage(nodeId, request)
      : this.#assignment(nodeId, request));
    const refusal = loginRefusal(assignment, registry);
    if (refusal !== undefined) throw denied(refusal);
    return currentLogin(this.#options, registry, assignment.stack);
  }

  /** Returns the image that an order of the node names for a service. */
  async #orderedImage(
    nodeId: string,
    { order_id: id, service }: { service: string; order_id: string },
  ): Promise<ImageUser> {
    const { clusterId, store } = this.#options;
    const keys = [
      keyOf(clusterId, 'node', nodeId),
      keyOf(clusterId, 'volume-order', nodeId, id),
      keyOf(clusterId, 'service', service),
    ];
    const found = await Promise.all(keys.map((key) => store.get(key)));
    const [node, order, serviceEntry] = found.map(({ kv }) => kv && parseEntry(clusterId, kv));
    const ordered = node && order?.ok && order.kind === 'volume-order' ? order.entry.record : undefined;
    const images = ordered ? imagesOfOrder(ordered) : [];
    const { image, image_digest: digest } = images.find((image) => image.service === service) ?? {};
    const serviceRecord = serviceEntry?.ok && serviceEntry.kind === 'service' ? serviceEntry.entry.record : undefined;
    // A deployment pulls before it creates the service, and must not get the login of a stack that has its name.
    const stack = ordered?.app?.stack ?? serviceRecord?.stack;
    if (image === undefined || (!serviceRecord && stack === undefined))
      throw denied(`the node ${nodeId} has no order ${id} with an image of ${service}`);
    return {
      service,
      instance_id: id,
      run: { image },
      ...(digest && { image_digest: digest }),
      ...(stack && { stack }),
    };
  }

  async #assignment(nodeId: string, { instance_id: instance, service }: InstanceSecretsRequest): Promise<Assignment> {
    const { clusterId, store } = this.#options;
    const [node, parsed] = await Promise.all([
      store.get(keyOf(clusterId, 'node', nodeId)),
      readJoined(this.#options, keyOf(clusterId, 'assignment', nodeId, service, instance)),
    ]);
    if (node.kv && parsed?.ok && parsed.kind === 'assignment') return parsed.entry.record;
    throw denied(`the instance ${service}/${instance} is not assigned to the node ${nodeId}`);
  }

  /**
   * Gives an ingress node what one of its routes needs, in base64: a secret, or for a request with `host`, a new TLS
   * certificate. An external CA signs that if it may, unless the host is one of the cluster's own; otherwise the
   * internal CA does. The caller must authenticate the node. Throws `api_denied`, and as `Vault.value`.
   */
  async ofRoute(nodeId: string, asked: RouteSecretRequest): Promise<RouteSecretAnswer> {
    const { audit, clock, clusterId, store, vault } = this.#options;
    const read = async (kind: 'ingress' | 'liveness' | 'node') => (await store.get(keyOf(clusterId, kind, nodeId))).kv;
    const [node, liveness, kv] = await Promise.all([read('node'), read('liveness'), read('ingress')]);
    const table = parseRecord(clusterId, 'ingress', kv);
    const refusal = routeRefusal(
      { id: nodeId, exists: node !== undefined, isAlive: liveness !== undefined, table },
      asked,
    );
    if (refusal !== undefined) throw denied(refusal);
    if (!('host' in asked))
      return {
        value: (await (secretKey(asked) === secretKey(proxyKey) ? this.proxyKey() : vault.value(asked))).toString(
          'base64',
        ),
      };
    const { csr_pem: csr, host } = asked;
    if (this.#certificateLimit.fail(nodeId) === 'limited')
      throw denied(`the node ${nodeId} has asked for too many certificates`);
    const internal = await this.#internalCa();
    const external = await this.#externalCa();
    const issuer = external && mayCertify(external, host) && !(await this.#isOwnHost(host)) ? external : internal;
    const certificate = issueForRoute(issuer, { host, publicKey: readCsr(csr).publicKey, now: clock.now() });
    const actor = spiffeId({ clusterId, kind: 'node', name: nodeId });
    const outcome = await audit.commit({ writes: [] }, [
      { actor, action: 'certificate_issued', subject: `host/${host}`, result: 'done' },
    ]);
    if (outcome.status === 'failed') throw outcome.error;
    return { value: Buffer.from(certificate).toString('base64') };
  }

  /** Returns the text with which Caddy proves itself to the controller on its machine. Throws as `Vault.own`. */
  proxyKey(): Promise<Buffer> {
    return this.#options.vault.own(proxyKey.name, () => Buffer.from(randomBytes(32).toString('hex')));
  }

  /** Returns the CA for routes. Creates it at its first use, and renews it before it would shorten a certificate. */
  async #internalCa(): Promise<Authority> {
    const { clock, clusterId, vault } = this.#options;
    const current = readRouteCa(await vault.own(internalCa.name, () => createRouteCa(clusterId, clock.now())));
    if (current.certificate.validToDate.getTime() - clock.now() > rotateBeforeMs) return current;

    const value = renewRouteCa(current, clusterId, clock.now());
    await vault.put({ ...internalCa, value }, 'controller');
    return readRouteCa(value);
  }

  /**
   * Returns the signing CA if it is external. Asks the store: a node's table may name a new CA before this controller
   * has seen it.
   */
  async #externalCa(): Promise<Authority | undefined> {
    const { authorities } = this.#options;
    const record = await getRecord(this.#options, 'ca');
    const named = record && signingCa(record);
    if (named && named.external_issuer === undefined) return undefined;
    const signing =
      authorities.generations().find(({ issuing }) => issuing.caId === named?.ca_id)?.issuing ?? authorities.signing();
    return signing.externalRootPem === undefined ? undefined : signing;
  }

  /**
   * Checks whether a certificate for a route's host would pass for the API, the dashboard or the store. Browsers and Go
   * can't tell.
   */
  async #isOwnHost(host: string): Promise<boolean> {
    const [controllers, meta] = await Promise.all([
      getRecords(this.#options, 'controller'),
      getRecord(this.#options, 'cluster'),
    ]);
    const announced = hostsOfUrls(controllers.flatMap(({ api, endpoints }) => [...api, ...endpoints]));
    return ['localhost', ...announced, meta?.dashboard_host ?? []].flat().some((own) => matchesHost(host, own));
  }

  /** Counts a request of this size against the rate limit that all deployers share. Throws `too_many_requests`. */
  #charge(bytes: number): void {
    for (let block = blocksOf(bytes); block > 0; block--)
      if (this.#deployerLimit.fail('deployer') === 'limited')
        throw new PhotonError('too_many_requests', 'deployers have written or read too many secrets in a short time', {
          next: advise`Try again in a minute. See also: ${commandFor('listAudit')}`,
        });
  }

  /**
   * Answers a user's request about secrets. The caller must authenticate the user, and check the form of the request.
   * `isInController` says that the answer goes to an operation that this controller runs.
   */
  async answer(
    principal: Principal,
    request: SecretsRequest | PublicKeyRequest | DigestsRequest,
    isInController = false,
  ): Promise<SecretsAnswer> {
    const { vault } = this.#options;
    if (request.action === 'public-key') return { public_key: await publicKeyOf(vault) };
    if (request.action === 'digests') return { digests: await digestsFor(this.#options, principal, request) };
    const { action, is_encrypted: isEncrypted = false, name, scope, value = '', version } = request;
    if (action === 'root') return { value: await this.#rootCertificates() };

    const content = { scope, name, value: Buffer.from(value, 'base64'), isEncrypted };
    const isOperator = hasRole(principal, 'operator');
    const isByDeployer = !isOperator || request.by_deployer === true;
    this.#authorize(principal, request);
    // All other actions write to the store: even a read adds a record to the audit log.
    const writesNothing = action === 'version' || action === 'fingerprints';
    if (!isOperator && !writesNothing) this.#charge(content.value.length);

    switch (action) {
      case 'version': {
        const [found = ''] = await vault.versionsOf([await decryptContent(vault, content)]);
        return { version: found };
      }
      case 'fingerprints':
        return vault.fingerprintsOf(content);
      case 'create':
      case 'set':
        return this.#put(principal, content, { isByDeployer, isCreate: action === 'create' });
      case 'stage':
        return this.#stage(principal, content, isByDeployer);
      case 'read': {
        const isOwnUse = isInController && isGitLogin(content);
        const found = await vault.read({ scope, name }, version, principal.name, !isOwnUse);
        return { version: found.version, value: found.value.toString('base64') };
      }
      case 'delete':
        await vault.delete(content, principal.name);
        return {};
      case 'test':
        return value === '' ? this.#test({ scope, name }, isOperator) : runTrial(this.#options, content);
    }
  }

  /** Returns the root certificates in PEM: that of an external CA, if there is one, and that of the internal CA. */
  async #rootCertificates(): Promise<string> {
    const external = await this.#externalCa();
    const internal = await this.#internalCa();
    return (external?.externalRootPem ?? '') + internal.certPem;
  }

  /** Throws `api_denied`, and notes that for the audit log, if the user's role does not allow the request. */
  #authorize(principal: Principal, { action, name, scope }: SecretsRequest): void {
    const id = { scope, name };
    const isChange = ['create', 'set', 'stage', 'delete', 'test'].includes(action);
    const refusal = whyForbidden(principal, { type: 'secret', id, isChange });
    if (refusal === undefined) return;

    this.#options.refusals.note({
      actor: principal.name,
      action: 'secret_refused',
      subject: secretTitle(id),
      reason: action,
    });
    throw new PhotonError('api_denied', refusal, { where: secretTitle(id) });
  }

  /** Stores the current value of a secret. A log receiver or a registry login is checked first. */
  async #put(
    principal: Principal,
    content: SentContent,
    { isByDeployer, isCreate }: { isByDeployer: boolean; isCreate: boolean },
  ): Promise<SecretsAnswer> {
    const { inspector, vault } = this.#options;
    await keepReserve(inspector, principal);
    const plain = await decryptContent(vault, content);
    if (isLogReceiverSecret(plain)) await checkReceiver(this.#options, plain.value);
    const unchecked = await this.#checkLogin(plain, hasRole(principal, 'operator'));

    const stored = await vault.put({ ...plain, isByDeployer }, principal.name, isCreate);
    return unchecked === undefined ? stored : { ...stored, unchecked };
  }

  /** Stores a version of a secret without making it the current one. */
  async #stage(principal: Principal, content: SentContent, isByDeployer: boolean): Promise<SecretsAnswer> {
    const { inspector, vault } = this.#options;
    await keepReserve(inspector, principal);
    // A first version becomes the current one even if it is staged. A login would then pass without its check.
    if (loginIn(content)) throw denied('a registry login has no staged versions');

    const plain = await decryptContent(vault, content);
    return { version: await vault.stage({ ...plain, isByDeployer }, principal.name) };
  }

  /**
   * If the secret is a registry login, tries it at its registry. Returns why it could not be checked, or undefined.
   * Throws if it is refused, and `conflict` if an unchecked one would replace another, which no user can read back.
   */
  async #checkLogin(content: SecretContent, isOperator: boolean): Promise<string | undefined> {
    const { vault } = this.#options;
    const login = loginIn(content);
    const whyUnchecked = login && (await checkLogin(isOperator, login.registry, content.value));
    const storedVersion = whyUnchecked === undefined ? undefined : await vault.current(content);
    if (!login || storedVersion === undefined || storedVersion === (await vault.versionsOf([content]))[0])
      return whyUnchecked;
    const logout = commandFor('logoutRegistry', { registry: login.registry, stack: login.stack });
    throw new PhotonError('conflict', `could not check the new login, so the previous one stays: ${whyUnchecked}`, {
      next: advise`Try again later. To replace it without a check, first remove it: ${logout}`,
    });
  }

  /** Tests the stored login of a registry or a backup target. Throws `not_found` for any other secret. */
  async #test(id: SecretId, isOperator: boolean): Promise<LoginTest> {
    const { testTarget, vault } = this.#options;
    const login = loginIn(id);
    const name = targetIn(id);
    const version = await vault.current(id);
    if (login && version !== undefined)
      return tryLogin(isOperator, login.registry, await vault.value({ ...id, version }));
    const target = name === undefined ? undefined : await getRecord(this.#options, 'backup-target', name);
    if (target) return testTarget(target);
    throw new PhotonError('not_found', 'is the login of no registry and no backup target', { where: secretTitle(id) });
  }
}
