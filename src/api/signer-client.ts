// The Signer port over the controller's HTTPS API, authenticated with the node's own certificate.
// Guarantees: trusts only servers with a certificate of the cluster's roots; a returned certificate matches the key and
// the identity of the request, and verifies against the bundle. Fails with `api_unreachable` (a retry may succeed),
// `api_denied`, or `identity_revoked` if the node must join again.
import { X509Certificate } from 'node:crypto';
import type { ClusterLogin, NodePorts, SignedCertificate, Signer } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type ApiAnswer, callApi, controllerError } from './client.ts';
import { readCertificates } from '#pki/x509/certificate.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { askForRoots } from './find-root.ts';
import { publicKeyInfo } from '#pki/x509/keys.ts';
import {
  type AddressesRequest,
  type BackupKeysAnswer,
  type BackupKeysRequest,
  type CertificateRequest,
  type ClusterFacts,
  type DebugReport,
  type ImagesAnswer,
  type ImageSourcesRequest,
  type ImagesRequest,
  type InstanceSecretsAnswer,
  type InstanceSecretsRequest,
  type NodeAddress,
  type LoginRequest,
  paths,
  secretMessageBytes,
  type RefusalsReport,
  type PushReport,
  type RouteSecretAnswer,
  type RouteSecretRequest,
  type VolumeReport,
} from './protocol.ts';
import { identityOn, type SpiffeIdentity } from '#pki/spiffe.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import { deliveryMs, type Delivery, type LogStream } from '#plan/logs/forwarding.ts';
import type { ImageSource } from '#plan/images/sources.ts';

/** The node's own credentials, in PEM. */
export interface Credentials {
  /** With its chain. */
  certPem: string;
  keyPem: string;
  /** The roots that must have issued the controllers' certificates. */
  bundlePem: string;
}

/** The controllers to ask, and the identity of the node that asks. */
export interface SignerOptions extends Pick<NodePorts, 'clock' | 'clusterId' | 'nodeId'> {
  /** `https://host:port` of one or more controllers, tried in order. */
  api: string | readonly string[] | (() => readonly string[]);
  /** Called with each controller that answers, and the live controllers that it lists, if any. */
  onAnswer?: (api: string, living: readonly string[]) => void;
  /** Read for each request, as certificates are renewed. Throws if the node has none. */
  credentials: () => Promise<Credentials>;
  /** Takes their place in a request for the node's own certificate. */
  renewalCredentials?: () => Promise<Credentials>;
  /** For the whole exchange with one controller; 15 s by default. */
  timeoutMs?: number;
}

/** Of `run.secrets`. */
const maxSecrets = 64;

/**
 * Opens a new connection for each call. A refusal ends the call; after any other failure it tries the next controller.
 */
export function createSigner(options: SignerOptions): Signer {
  return {
    sign: (request) => sign(options, request),
    roots: (fingerprints) => askForRoots(apisOf(options), fingerprints, options.timeoutMs),
    reportRefusals: (refusals) =>
      ask(options, paths.refusals, { refusals: [...refusals] } satisfies RefusalsReport, checkAccepted),
    routeSecret: (id) => askForRoute(options, id),
    routeCertificate: async (host, csrPem) => (await askForRoute(options, { host, csr_pem: csrPem })).toString(),
    neededImages: (images) =>
      ask(options, paths.images, { images: [...images] } satisfies ImagesRequest, readNeededImages),
    secrets: (service, instance) => {
      const body: InstanceSecretsRequest = { service, instance_id: instance };
      return ask(
        { ...options, maxAnswerBytes: maxSecrets * secretMessageBytes },
        paths.instanceSecrets,
        body,
        readSecrets,
      );
    },
  };
}

/** Reports a terminal or a command to a controller, and resolves when that is in the audit log. */
export function reportDebug(options: SignerOptions, report: DebugReport): Promise<void> {
  return ask(options, paths.debug, report, checkAccepted);
}

function readNeededImages(api: string, answer: ApiAnswer): string[] {
  const { needed } = fieldsOf(api, answer) as ImagesAnswer;
  if (Array.isArray(needed)) return needed;
  throw new PhotonError('api_unreachable', 'this controller does not know now which images the cluster needs', {
    where: api,
  });
}

function readSecrets(api: string, answer: ApiAnswer): Awaited<ReturnType<Signer['secrets']>> {
  const { next, secrets } = answer.fields as Partial<InstanceSecretsAnswer> & { next?: unknown };
  if (answer.status === 200 && Array.isArray(secrets))
    return secrets.map((secret) => ({ ...secret, value: Buffer.from(secret.value, 'base64') }));
  const { code, message } = controllerError(api, answer);
  throw new PhotonError(code, message, { where: api, ...(typeof next === 'string' && { next: next.slice(0, 500) }) });
}

/** Asks for what an order of this node needs to open its repository, and for the secrets of its app. */
export function askBackupKeys(
  options: SignerOptions,
  orderId: string,
): Promise<Pick<BackupKeysAnswer, 'keys'> & { secrets: ReturnType<typeof readSecrets> }> {
  const body: BackupKeysRequest = { order_id: orderId };
  return ask(
    { ...options, maxAnswerBytes: (maxSecrets + 1) * secretMessageBytes },
    paths.backupKeys,
    body,
    (api, answer) => ({
      secrets: readSecrets(api, answer),
      keys: (answer.fields as unknown as BackupKeysAnswer).keys,
    }),
  );
}

function askForRoute(options: SignerOptions, body: RouteSecretRequest): Promise<Buffer> {
  return ask({ ...options, maxAnswerBytes: secretMessageBytes }, paths.routeSecrets, body, (api, answer) => {
    const { value } = fieldsOf(api, answer) as Partial<RouteSecretAnswer>;
    if (typeof value !== 'string') throw controllerError(api, answer);
    return Buffer.from(value, 'base64');
  });
}

/** Reports the deletion of a volume to a controller, and resolves when that is in the audit log. */
export function reportVolume(options: SignerOptions, report: VolumeReport): Promise<void> {
  return ask(options, paths.volumes, report, checkAccepted);
}

/** Reports the push of an image to a controller, and resolves when that is in the audit log. */
export function reportPush(options: SignerOptions, report: PushReport): Promise<void> {
  return ask(options, paths.pushes, report, checkAccepted);
}

/** Lets a controller pass lines on to the cluster's receiver of logs. */
export function sendLogBatch(options: SignerOptions, streams: readonly LogStream[]): Promise<Delivery> {
  return ask<Delivery>({ ...options, timeoutMs: 2 * deliveryMs }, paths.logBatches, { streams }, fieldsOf);
}

/** Returns the addresses of other nodes. */
export function askAddresses(options: SignerOptions, request: AddressesRequest): Promise<NodeAddress[]> {
  return ask(options, paths.addresses, request, (api, answer) => fieldsOf(api, answer)['addresses'] as NodeAddress[]);
}

/** Returns the agents that may send an image to a node. */
export function askImageSources(options: SignerOptions, request: ImageSourcesRequest): Promise<ImageSource[]> {
  return ask(options, paths.imageSources, request, (api, answer) => fieldsOf(api, answer)['sources'] as ImageSource[]);
}

/** Asks for a registry login. Never rejects: a public image needs no controller. */
export function askLogin(options: SignerOptions, request: LoginRequest): Promise<ClusterLogin> {
  return ask<ClusterLogin>(options, paths.login, request, fieldsOf).catch((thrown: unknown) => ({
    problem: asPhotonError(thrown).describe(),
  }));
}

/** Returns the fields of a successful answer, and throws the error of any other. */
function fieldsOf(api: string, answer: ApiAnswer): ApiAnswer['fields'] {
  if (answer.status !== 200) throw controllerError(api, answer);
  return answer.fields;
}

function checkAccepted(api: string, answer: ApiAnswer): void {
  if (answer.status !== 204) throw controllerError(api, answer);
}

/** Asks a controller to sign a certificate for the node or for a service, and checks the result. */
function sign(
  options: SignerOptions,
  { service, csrPem, inUse }: Parameters<Signer['sign']>[0],
): Promise<SignedCertificate> {
  const { clusterId, nodeId, clock } = options;
  const body: CertificateRequest = {
    ...(service !== undefined && { service }),
    csr_pem: csrPem,
    ...(inUse !== undefined && { in_use_sha256: inUse }),
  };
  const identity = identityOn(clusterId, nodeId, service);
  const { credentials, renewalCredentials = credentials } = options;
  const asking = service === undefined ? { ...options, credentials: renewalCredentials } : options;
  return ask(asking, paths.certificates, body, (api, answer) => {
    if (answer.status !== 200) throw controllerError(api, answer);
    return readCertificateAnswer(api, answer, { identity, csrPem, now: clock.now() });
  });
}

/** Asks for the store's endpoints, as the controllers reach it. */
export function askStoreEndpoints(options: SignerOptions): Promise<string[]> {
  return ask(options, paths.cluster, undefined, (api, answer) => {
    const { endpoints } = fieldsOf(api, answer) as Partial<ClusterFacts>;
    if (Array.isArray(endpoints) && endpoints.every((endpoint) => /^https?:\/\/[^/]+:\d+$/.test(endpoint)))
      return endpoints;
    throw new PhotonError('api_unreachable', 'the response does not follow the API', {
      where: api,
      expected: 'endpoints of the store',
    });
  });
}

export function apisOf({ api }: Pick<SignerOptions, 'api'>): readonly string[] {
  return typeof api === 'function' ? api() : [api].flat();
}

/** Tries the controllers in order until `read` accepts a response. */
async function ask<T>(
  options: SignerOptions & { maxAnswerBytes?: number },
  path: string,
  body: object | undefined,
  read: (api: string, answer: ApiAnswer) => T,
): Promise<T> {
  const { maxAnswerBytes, timeoutMs, onAnswer } = options;
  const { certPem, keyPem, bundlePem } = await options.credentials();
  const problems: PhotonError[] = [];
  for (const api of apisOf(options)) {
    try {
      const own = { certPem, keyPem };
      const what = body ? ({ method: 'POST', body } as const) : ({ method: 'GET' } as const);
      const answer = await callApi(api, { ...what, path, roots: bundlePem, own, timeoutMs, maxAnswerBytes });
      const result = read(api, answer);
      onAnswer?.(api, controllersIn(answer));
      return result;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      // All controllers use the same store, so another one would refuse too.
      if (error.code === 'api_denied' || error.code === 'identity_revoked') throw error;
      problems.push(error);
    }
  }
  throw combinedError(problems);
}

function controllersIn({ fields: { controllers } }: ApiAnswer): string[] {
  return Array.isArray(controllers)
    ? controllers.filter(
        (controller): controller is string => typeof controller === 'string' && /^https:\/\/[^/]+$/.test(controller),
      )
    : [];
}

/** Names every controller with its error, so that an operator sees which one is missing. */
export function combinedError(problems: readonly PhotonError[]): PhotonError {
  const [first, ...more] = problems;
  if (!first) return new PhotonError('api_unreachable', 'no controller is configured');
  if (more.length === 0) return first;
  const each = problems.map(({ where, message }) => `${where}: ${message}`).join('; ');
  return new PhotonError(
    'api_unreachable',
    `none of the ${problems.length} known controllers can serve the request: ${each}`,
    {
      next: first.next,
      cause: first,
    },
  );
}

/** What a returned certificate must match: the identity, the key of the request, and the time in ms since 1970. */
export interface Expected {
  identity: SpiffeIdentity;
  csrPem: string;
  now: number;
}

/**
 * Reads the certificate in a response. Throws `api_unreachable` if it does not match the request, so that another
 * controller is tried.
 */
export function readCertificateAnswer(api: string, { fields }: ApiAnswer, expected: Expected): SignedCertificate {
  const { cert_pem: certPem, chain_pem: chainPem, bundle_pem: bundlePem } = fields;
  if (typeof certPem !== 'string' || typeof chainPem !== 'string' || typeof bundlePem !== 'string') {
    throw new PhotonError('api_unreachable', 'the response does not follow the API', {
      where: api,
      expected: 'cert_pem, chain_pem and bundle_pem',
    });
  }
  const signed = { certPem, chainPem, bundlePem };
  const problem = problemOf(signed, expected);
  if (problem !== undefined)
    throw new PhotonError('api_unreachable', `the controller's certificate is not usable: ${problem}`, { where: api });
  return signed;
}

/** Returns what is wrong with a certificate that a controller has signed: its chain, its identity or its key. */
function problemOf(
  { certPem, chainPem, bundlePem }: SignedCertificate,
  { identity, csrPem, now }: Expected,
): string | undefined {
  try {
    const verdict = verifyPeer([...readCertificates(certPem), ...readCertificates(chainPem)], {
      anchors: trustAnchors(bundlePem),
      clusterId: identity.clusterId,
      expect: identity,
      now,
      revoked: new Set(),
    });
    // A wrong clock on this node must not prevent the renewal: peers check the time with their own clocks.
    if (!verdict.ok && verdict.reason !== 'not_yet_valid') return verdict.message;
    const ours = publicKeyInfo(readCsr(csrPem).publicKey);
    return publicKeyInfo(new X509Certificate(certPem).publicKey).equals(ours) ? undefined : 'it belongs to another key';
  } catch (error) {
    return asPhotonError(error).message;
  }
}
