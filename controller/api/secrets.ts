// Gives secrets to people, and to the nodes of the instances that use them.
// Guarantees: a node gets exactly the versions that one of its assignments or its routes names, as the store itself has it now, and the login
// for its image. A person's reads, changes and refused requests are audited.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ClientGate } from '#api/clients/gate.ts';
import {
  type InstanceSecretsAnswer,
  type InstanceSecretsRequest,
  paths,
  type PublicKeyRequest,
  type LoginRequest,
  type RouteSecretAnswer,
  type RouteSecretRequest,
  secretMessageBytes,
  type SecretsAnswer,
  type SecretsRequest,
} from '#api/protocol.ts';
import { abilitiesOf } from '#model/drivers.ts';
import { parseEntry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import type { Assignment, ClientCertificate } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { internalCa, secretTitle } from '#model/secrets.ts';
import { secretRefusal, secretsOf } from '#plan/secrets/access.ts';
import { decryptContent, publicKeyOf } from '#store/secrets/age.ts';
import { chooseLogin, loginIn, loginsFor } from '#plan/secrets/logins.ts';
import { registryHostOf } from '#plan/shared/image.ts';
import type { Clock, ClusterLogin, Log, Store } from '#platform/ports.ts';
import { openLogin } from '#store/secrets/logins.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { KeyApi } from '#controller/keys/key-api.ts';
import type { Refusals } from './handshake-refusals.ts';
import { checkLogin } from './registry-logins.ts';
import type { RelayOptions } from './relay.ts';
import { readBody, readKeyRequest, readSecretsRequest } from './request-body.ts';
import { denied } from './sign.ts';
import type { Authority } from '#pki/ca/issue.ts';
import { createRouteCa, issueForRoute, readRouteCa } from '#pki/ca/route-ca.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { sameJson } from '#model/json.ts';

export interface SecretsApiOptions extends Pick<RelayOptions, 'know'> {
  store: Store;
  clock: Clock;
  log: Log;
  clusterId: string;
  vault: Vault;
  keys: KeyApi;
  refusals: Refusals;
}

export class SecretsApi {
  readonly #options: SecretsApiOptions;
  readonly #gate: ClientGate;

  constructor(options: SecretsApiOptions) {
    this.#options = options;
    this.#gate = new ClientGate(options);
  }

  /** Answers the request of a person. */
  handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    return this.#gate.admit(request, response, async (client) => {
      this.#options.know(request.socket, client.fingerprint_sha256);
      const body = await readBody(request, secretMessageBytes);
      const answer = await (request.url === paths.masterKey
        ? this.#options.keys.answer(client, readKeyRequest(body))
        : this.#answer(client, readSecretsRequest(body)));
      response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store' }).end(JSON.stringify(answer));
    });
  }

  /** The caller must authenticate the node. Throws `api_denied`, and as `Vault.value`. */
  async ofInstance(nodeId: string, request: InstanceSecretsRequest): Promise<InstanceSecretsAnswer> {
    const { vault } = this.#options;
    const used = secretsOf(await this.#assignment(nodeId, request)).flatMap(({ version, ...id }) =>
      version === undefined ? [] : [{ ...id, version }],
    );
    const secrets: InstanceSecretsAnswer['secrets'] = [];
    // One after another: the answers to hundreds of reads would arrive together, and block the event loop.
    for (const id of used) secrets.push({ name: id.name, version: id.version, value: (await vault.value(id)).toString('base64') });
    return { secrets };
  }

  /** As `ofInstance`. */
  async loginOf(nodeId: string, { registry, ...request }: LoginRequest): Promise<ClusterLogin> {
    const { vault } = this.#options;
    const { image_digest: digest, run = {}, stack } = await this.#assignment(nodeId, request);
    const image = digest ?? run.image;
    if (image === undefined || !abilitiesOf(run).hasImage || registryHostOf(image) !== registry)
      throw denied(`the instance ${request.service}/${request.instance_id} has no image of this registry`);
    const versions = new Map<string, string | undefined>();
    for (const id of loginsFor(registry, stack)) versions.set(id.scope, await vault.current(id));
    return openLogin(
      vault,
      chooseLogin(registry, stack, ({ scope }) => versions.get(scope)),
    );
  }

  async #assignment(nodeId: string, { instance_id: instance, service }: InstanceSecretsRequest): Promise<Assignment> {
    const { clusterId, store } = this.#options;
    const [node, { kv }] = await Promise.all([
      store.get(keyOf(clusterId, 'node', nodeId)),
      store.get(keyOf(clusterId, 'assignment', nodeId, service, instance)),
    ]);
    const parsed = node.kv && kv && parseEntry(clusterId, kv);
    if (parsed?.ok && parsed.kind === 'assignment') return parsed.entry.record;
    throw denied(`the instance ${service}/${instance} is not assigned to the node ${nodeId}`);
  }

  /** The caller must authenticate the node. Throws `api_denied`, and as `Vault.value`. */
  async ofRoute(nodeId: string, asked: RouteSecretRequest): Promise<RouteSecretAnswer> {
    const { clock, clusterId, store, vault } = this.#options;
    const read = async (kind: 'ingress' | 'liveness') => (await store.get(keyOf(clusterId, kind, nodeId))).kv;
    // The table of a node without a lease is not updated.
    const [isAlive, kv] = await Promise.all([read('liveness'), read('ingress')]);
    const parsed = isAlive && kv && parseEntry(clusterId, kv);
    const table = parsed?.ok && parsed.kind === 'ingress' ? parsed.entry.record : undefined;
    if (!('host' in asked)) {
      if (!table?.secrets?.some((one) => sameJson(one, asked))) throw denied(`no route of the node ${nodeId} uses this version`);
      return { value: (await vault.value(asked)).toString('base64') };
    }
    const { csr_pem: csr, host } = asked;
    if (!table?.https?.hosts.some((one) => one.host === host && one.tls === 'internal'))
      throw denied(`the node ${nodeId} has no such host with tls internal`);
    const certificate = issueForRoute(await this.#internalCa(), { host, publicKey: readCsr(csr).publicKey, now: clock.now() });
    return { value: Buffer.from(certificate).toString('base64') };
  }

  async #internalCa(): Promise<Authority> {
    const { clock, clusterId, vault } = this.#options;
    return readRouteCa(await vault.own(internalCa.name, () => createRouteCa(clusterId, clock.now())));
  }

  close(): void {
    this.#gate.close();
  }

  async #answer({ role, user }: ClientCertificate, request: SecretsRequest | PublicKeyRequest): Promise<SecretsAnswer> {
    const { refusals, vault } = this.#options;
    if (request.action === 'public-key') return { public_key: await publicKeyOf(vault) };
    const { action, is_encrypted: isEncrypted = false, name, scope, value = '', version } = request;
    if (action === 'root') return { value: (await this.#internalCa()).certPem };
    const content = { scope, name, value: Buffer.from(value, 'base64'), isEncrypted };
    const refusal = secretRefusal(role, content, ['create', 'set', 'delete'].includes(action));
    if (refusal !== undefined) {
      refusals.note({ actor: user, action: 'secret_refused', subject: secretTitle(content), reason: action });
      throw new PhotonError('api_denied', refusal, { where: secretTitle(content) });
    }
    switch (action) {
      case 'version':
        return { version: (await vault.versionsOf([await decryptContent(vault, content)]))[0] ?? '' };
      case 'fingerprints':
        return vault.fingerprintsOf(content);
      case 'create':
      case 'set': {
        const plain = await decryptContent(vault, content);
        const login = loginIn(plain);
        const unchecked = login && (await checkLogin(role, login.registry, plain.value));
        return { ...(await vault.put(plain, user, action === 'create')), ...(unchecked !== undefined && { unchecked }) };
      }
      case 'read': {
        const found = await vault.read({ scope, name }, version, user);
        return { version: found.version, value: found.value.toString('base64') };
      }
      case 'delete':
        await vault.delete(content, user);
        return {};
    }
  }
}
