// The node's own certificate on disk. The agent uses it to request all other certificates.
// Guarantees: uses only a complete certificate of this node. Notices a new one from `join` without a restart. If
// controllers accept none, the agent logs that once, with the fix, and saves it, so that `join` requests a new one.
import { dirname } from 'node:path';
import type { Clock, Files, Log, Signer } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { Credentials } from '#api/signer-client.ts';
import { loadAuthorities } from '#pki/ca/authority.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { hasMachineCa, machineCa } from '#pki/ca/machine-ca.ts';
import { identityOn } from '#pki/spiffe.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { identityProblem } from '#plan/certificates/node-certificate.ts';
import type { CertificateView, IdentityView } from '#plan/core/node/snapshot.ts';
import { Certificates } from './certificate-store.ts';
import { type AgentConfig, defaultConfigFile, pathsOf } from '#agent/config/config.ts';
import { readControllers } from './controller-addresses.ts';
import { TrustBundle } from './trust-bundle.ts';

/** Opens the certificates of the configured node. `bundle`: for callers that share it. */
export function nodeCertificates(
  { data_dir, cluster, node }: AgentConfig,
  files: Files,
  clock: Clock,
  bundle = new TrustBundle(files, pathsOf(data_dir).bundle),
): Certificates {
  const identity = { clusterId: cluster.cluster_id, kind: 'node', name: node.node_id } as const;
  return new Certificates({ files, clock, directory: pathsOf(data_dir).identity, bundle, identity });
}

/** Returns the path of the file that marks a certificate that has not expired, but that controllers refuse. */
const refusedFile = ({ certFile }: CertificateView): string => `${dirname(certFile)}/refused`;

/**
 * Checks whether this machine has joined. `invalid`: it has, but its certificate has expired or is known to be refused.
 */
export async function hasJoined(config: AgentConfig, files: Files, clock: Clock): Promise<boolean | 'invalid'> {
  const certificates = nodeCertificates(config, files, clock);
  await certificates.scan();
  const certificate = certificates.current();
  if (!certificate) return false;
  return certificate.state === 'expired' || (await files.read(refusedFile(certificate))) !== undefined
    ? 'invalid'
    : true;
}

/** Saves that controllers refuse the certificate. If the disk is full, the next run of the agent does it. */
export async function noteRefused(config: AgentConfig, files: Files, clock: Clock): Promise<void> {
  const certificates = nodeCertificates(config, files, clock);
  await certificates.scan();
  const certificate = certificates.current();
  if (certificate) await files.write(refusedFile(certificate), '', 0o600).catch(() => undefined);
}

/** Adds revocation and issuer facts to a certificate from disk. */
export type CertificateCheck = (certificate: CertificateView) => CertificateView;

/**
 * Returns a function that reads the credentials for controllers. It throws `api_denied`, with the fix, if there are
 * none that they accept.
 */
export function credentialsReader(config: AgentConfig, files: Files, clock: Clock): () => Promise<Credentials> {
  const path = pathsOf(config.data_dir).bundle;
  const bundle = new TrustBundle(files, path);
  // Each call to the store reads them, and this parses only files that have changed.
  const certificates = nodeCertificates(config, files, clock, bundle);
  const read = async (file = ''): Promise<string> => (await files.read(file)) ?? '';
  return async () => {
    const { certificate, joinLine } = await readIdentity(certificates, bundle, config, files);
    const hasCa = certificate?.state === 'expired' && hasOwnCa(config);
    const problem = identityProblem(config.node.node_id, { certificate, hasCa, joinLine });
    if (problem) throw new PhotonError('api_denied', problem.message, { next: problem.next });
    if ((await bundle.fingerprints(false)).length === 0)
      throw new PhotonError('api_denied', 'contains no root CA, so the agent can trust no controller', {
        where: path,
        next: nextStep('identity_lost', { node: config.node.node_id }),
      });
    return {
      certPem: await read(certificate?.certFile),
      keyPem: await read(certificate?.keyFile),
      bundlePem: await read(path),
    };
  };
}

/** Long enough for one request. */
const temporaryLifetimeMs = 60_000;

/** Checks whether this is the agent that `install` has set up, on a machine with the CA. */
export function hasOwnCa({ file }: AgentConfig): boolean {
  return file === defaultConfigFile && hasMachineCa();
}

/**
 * Returns a function that reads the credentials with which the node requests its own certificate. If the current one
 * has expired and the machine has the CA, the function issues a temporary one, which stays in memory. The controller
 * still checks that the node exists, and that the expired certificate is on record and not revoked.
 */
export function renewalCredentialsReader(config: AgentConfig, files: Files, clock: Clock): () => Promise<Credentials> {
  const readCredentials = credentialsReader(config, files, clock);
  return async () => {
    const certificates = nodeCertificates(config, files, clock);
    await certificates.scan();
    const current = certificates.current();
    if (current?.state !== 'expired' || !hasOwnCa(config)) return readCredentials();

    const { dir, passphrase } = await machineCa();
    const generations = await loadAuthorities(dir, passphrase);
    const generation = generations.find(({ issuing }) => issuing.caId === current.issuer?.caId);
    if (!generation) return readCredentials();

    const { privateKey, privateKeyPem } = generateKey();
    const { certPem } = issueLeaf(generation.issuing, {
      identity: identityOn(config.cluster.cluster_id, config.node.node_id, undefined),
      publicKey: privateKey,
      now: clock.now(),
      lifetimeMs: temporaryLifetimeMs,
    });
    const bundlePem = (await files.read(pathsOf(config.data_dir).bundle)) ?? '';
    return { certPem: certPem + generation.issuing.certPem, keyPem: privateKeyPem, bundlePem };
  };
}

/** Returns the node's current certificate, and the command with which the machine would join again. */
async function readIdentity(
  certificates: Certificates,
  bundle: TrustBundle,
  config: AgentConfig,
  files: Files,
): Promise<IdentityView> {
  const { file } = config;
  await certificates.scan();
  const [root = 'HEX'] = await bundle.fingerprints(true);
  const apis = (await readControllers(config, files)).join(' ') || 'https://HOST:PORT';
  const flag = file === undefined || file === defaultConfigFile ? '' : ` --config ${file}`;
  const joinLine = `photoncloud-agent join ${apis} --token TOKEN --ca-fingerprint sha256:${root}${flag}`;
  return { certificate: certificates.current(), joinLine };
}

/** With the current one. */
const keptCertificates = 3;

export interface NodeIdentityOptions {
  config: AgentConfig;
  files: Files;
  clock: Clock;
  log: Log;
  /** The roots that all programs of the node trust. */
  bundle: TrustBundle;
}

/** The node's certificate during a run of the agent. */
export class NodeIdentity {
  readonly #options: NodeIdentityOptions;
  readonly #certificates: Certificates;
  #joinLine = '';
  #lastProblem: string | undefined;

  constructor(options: NodeIdentityOptions) {
    this.#options = options;
    this.#certificates = nodeCertificates(options.config, options.files, options.clock, options.bundle);
  }

  /** Returns the certificate as of the last read. */
  current(): CertificateView | undefined {
    return this.#certificates.current();
  }

  /**
   * Returns the node's certificate with the facts that `check` adds, and the command to join again. Reads the disk if
   * `fresh`, or if the node needs a new certificate. If controllers would refuse the certificate, it logs that once and
   * saves it.
   */
  async view(fresh: boolean, check: CertificateCheck): Promise<IdentityView> {
    const { config, files, clock, log } = this.#options;
    if (fresh || this.#lastProblem !== undefined || this.current()?.state !== 'good')
      this.#joinLine = (
        await readIdentity(this.#certificates, new TrustBundle(files, pathsOf(config.data_dir).bundle), config, files)
      ).joinLine;
    const certificate = this.current();
    const view: IdentityView = { certificate: certificate && check(certificate), joinLine: this.#joinLine };
    if (certificate?.state === 'expired') view.hasCa = hasOwnCa(config);
    const problem = identityProblem(config.node.node_id, view);
    if (problem && this.#lastProblem !== problem.message) {
      log.error({}, `${problem.message}. ${problem.next}`);
      // The clock may be ahead, so an expiry is not saved.
      if (certificate?.state !== 'expired') await noteRefused(config, files, clock);
    } else if (!problem && this.#lastProblem !== undefined) log.info({}, 'the certificate of this node is valid again');
    this.#lastProblem = problem?.message;
    return view;
  }

  /**
   * Replaces the node's certificate. If only the time is the cause, a few previous ones stay, because all clocks may be
   * wrong. If it is revoked or from a previous CA, the node must not fall back to any of them.
   */
  async renew(signer: Signer): Promise<void> {
    await this.#certificates.scan();
    const keep = this.current()?.state === 'good' ? 1 : keptCertificates;
    await this.#certificates.issue(signer);
    await this.#certificates.prune(this.#certificates.previous(keep));
  }
}
