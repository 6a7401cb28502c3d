// Stores the certificates of one identity on disk. Each has its own directory, named by its fingerprint, with its key
// and its chain, and its sequence number: after a jump of the clock, their dates do not show which is the latest.
// Guarantees: a key is written with mode 0600 before its certificate. Incomplete pairs and certificates of another
// identity are ignored. The current certificate stays in use until a new one is complete. A node's own certificate has
// a copy, because without it neither the store nor a controller would give it a new one.
// The caller must: make one change at a time.
import { X509Certificate } from 'node:crypto';
import type { Clock, Files, SignedCertificate, Signer } from '#platform/ports.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { sequenceFile } from '#model/nodes/node-files.ts';
import { fingerprintSha256, readCertificates, validityOfCertificate } from '#pki/x509/certificate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { caIdOf, generateKey, type KeyPair, readPrivateKey } from '#pki/x509/keys.ts';
import { type SpiffeIdentity, spiffeId } from '#pki/spiffe.ts';
import {
  certificateState,
  isValidAt,
  issuedAtOf,
  jitterOf,
  latestFirst,
  nodeCertificateInUse,
  renewalAt,
  replacementDelayMs,
  type SequencedCertificate,
} from '#plan/certificates/lifetime.ts';
import type { CertificateView } from '#plan/core/node/snapshot.ts';
import type { TrustBundle } from './trust-bundle.ts';

interface StoredCertificate extends SequencedCertificate {
  fingerprint: string;
  /** Id of the CA that issued it; undefined if its chain does not name one. */
  issuer: string | undefined;
}

interface ReadCertificate {
  /** Digest of the files, to notice changes. */
  digest: string;
  /** Undefined if the files are not a valid certificate with its key. */
  found: StoredCertificate | undefined;
}

type ParsedCertificate = Omit<StoredCertificate, 'sequence'>;

/** PEM; `cert` includes the chain. */
interface Pair {
  cert: string;
  key: string;
}

const copySuffix = '.copy';

export interface CertificatePlace {
  files: Files;
  clock: Clock;
  /** The directory of this identity. Other files in it are ignored. */
  directory: string;
  /** The roots that all programs of the node trust. */
  bundle: TrustBundle;
  identity: SpiffeIdentity;
}

/** Without this pause, a node whose clock is wrong would request one certificate after another. */
const repeatAfterMs = 600_000;

export class Certificates {
  readonly #place: CertificatePlace;
  /** The complete ones, the latest first. */
  #stored: StoredCertificate[] = [];
  #names: string[] = [];
  /** By directory: caches the parsed files, which are read often and rarely change. */
  #known: ReadonlyMap<string, ReadCertificate> = new Map();
  /** The monotonic time at which the last issued certificate has arrived, if it was already due then. */
  #arrivedDueAtMs: number | undefined;

  constructor(place: CertificatePlace) {
    this.#place = place;
  }

  /**
   * Returns the certificate in use, with its files and the time of its renewal; undefined if there is none.
   * `issuer.turnMs` is how long it waits for its replacement after a change of the CA.
   */
  current(): CertificateView | undefined {
    const inUse = this.#inUse();
    if (!inUse) return undefined;

    const { fingerprint, notBefore, notAfter, issuer } = inUse;
    // The fingerprint spreads renewals over time, with the same result after a restart.
    const jitter = jitterOf(fingerprint);
    const atMs = issuedAtOf({ notBefore, notAfter });
    const directory = `${this.#place.directory}/${fingerprint}`;
    // After a fallback, the store has an invalid certificate on record as the latest one.
    const isFallback = inUse !== this.#stored[0];
    return {
      fingerprint,
      notAfter,
      state: isFallback ? 'renew' : certificateState(inUse, jitter, this.#place.clock.now()),
      renewAt: renewalAt({ notBefore, notAfter }, jitter),
      certFile: `${directory}/cert.pem`,
      keyFile: `${directory}/key.pem`,
      ...(issuer !== undefined && {
        issuer: { caId: issuer, atMs, turnMs: replacementDelayMs({ notBefore, notAfter }, atMs, jitter) },
      }),
    };
  }

  /** Only a node falls back to a previous certificate: it needs a valid one to request another. */
  #inUse(): StoredCertificate | undefined {
    const { clock, identity } = this.#place;
    return identity.kind === 'node' ? nodeCertificateInUse(this.#stored, clock.now()) : this.#stored[0];
  }

  /** Returns the directories of all but the `keep` latest certificates, also those of incomplete ones. */
  previous(keep = 1): string[] {
    const kept = new Set(this.#stored.slice(0, keep).map(({ fingerprint }) => fingerprint));
    return this.#names.filter((name) => !kept.has(name));
  }

  /** Reads the certificates in the directory. */
  async scan(): Promise<void> {
    const { files, directory } = this.#place;
    const names = (await files.list(directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    const known = new Map<string, ReadCertificate>();
    for (const name of names) known.set(name, await this.#read(name));

    this.#known = known;
    this.#names = names;
    this.#stored = latestFirst([...known.values()].flatMap(({ found }) => found ?? []));
  }

  /** Creates a key, requests a certificate for it, and stores both beside the previous one. */
  async issue(signer: Signer, service?: string): Promise<void> {
    this.#refuseRepeat();
    const key = generateKey();
    const inUse = this.#inUse()?.fingerprint;
    const request = {
      csrPem: createCsr(key.privateKey),
      ...(service !== undefined && { service }),
      ...(inUse !== undefined && { inUse }),
    };
    const signed = await signer.sign(request);
    this.#refuseEarly(signed);
    await this.#place.bundle.add(signed.bundlePem);
    await this.place(key, signed);
    this.#arrivedDueAtMs = this.current()?.state === 'renew' ? this.#place.clock.monotonic() : undefined;
  }

  /** Throws `clock_skew` for a while after a certificate has arrived that is already due by this clock. */
  #refuseRepeat(): void {
    if (this.#arrivedDueAtMs === undefined || this.current()?.state !== 'renew') return;
    if (this.#place.clock.monotonic() - this.#arrivedDueAtMs >= repeatAfterMs) return;
    throw new PhotonError('clock_skew', 'by this clock, a new certificate is already due for renewal', {
      next: 'Check the clocks of this machine and of the controllers',
    });
  }

  /**
   * Throws `clock_skew` if a new certificate is not valid yet, unless the current one is useless: it is missing, has
   * expired, or is replaced early. Peers with correct clocks would reject the new one until its start.
   */
  #refuseEarly({ certPem }: SignedCertificate): void {
    const validity = validityOfCertificate(new X509Certificate(certPem));
    const state = this.current()?.state;
    if (isValidAt(validity, this.#place.clock.now()) || (state !== 'renew' && state !== 'not_yet_valid')) return;

    const problem = `the new one is not valid before ${timestamp(validity.notBefore)}; the agent keeps the current one`;
    throw new PhotonError('clock_skew', problem, {
      where: `certificate of ${this.#subject()}`,
      next: 'Check the clocks of this machine and of the controllers',
    });
  }

  /**
   * Stores a certificate beside the previous one, and a backup copy if it is the node's own. Throws
   * `certificate_invalid` if it is for another key or identity.
   */
  async place({ privateKey, privateKeyPem }: KeyPair, { certPem, chainPem }: SignedCertificate): Promise<void> {
    const problem = this.#problemOf(certPem, privateKey);
    if (problem !== undefined)
      throw new PhotonError('certificate_invalid', `the controller returned ${problem}`, {
        where: `certificate of ${this.#subject()}`,
      });
    const pair = { key: privateKeyPem, cert: chainOf(certPem, chainPem) };
    const fingerprint = fingerprintSha256(certPem);
    await this.scan();
    const sequence = (this.#stored[0]?.sequence ?? 0) + 1;
    await this.#place.files.write(`${this.#place.directory}/${fingerprint}/${sequenceFile}`, `${sequence}\n`, 0o644);
    if (this.#place.identity.kind === 'node') await this.#writePair(fingerprint, pair, copySuffix);
    await this.#writePair(fingerprint, pair);
    await this.scan();
  }

  async #writePair(fingerprint: string, { key, cert }: Pair, suffix = ''): Promise<void> {
    const { files, directory } = this.#place;
    await files.write(`${directory}/${fingerprint}/key.pem${suffix}`, key, 0o600);
    await files.write(`${directory}/${fingerprint}/cert.pem${suffix}`, cert, 0o644);
  }

  /** Removes all certificates, including the current one. */
  async clear(): Promise<void> {
    await this.scan();
    this.#stored = [];
    await this.prune(this.#names);
  }

  /** Removes the directories of certificates, except that of the latest one. */
  async prune(directories: readonly string[]): Promise<void> {
    const { files, directory } = this.#place;
    for (const name of directories)
      if (name !== this.#stored[0]?.fingerprint) await files.remove(`${directory}/${name}`);
    await this.scan();
  }

  #subject(): string {
    return spiffeId(this.#place.identity);
  }

  #problemOf(certPem: string, privateKey: KeyPair['privateKey']): string | undefined {
    const leaf = new X509Certificate(certPem);
    if (!leaf.checkPrivateKey(privateKey)) return 'a certificate for another key';
    return leaf.subjectAltName === `URI:${this.#subject()}`
      ? undefined
      : `a certificate for ${leaf.subjectAltName ?? 'no identity'}`;
  }

  /**
   * Reads a certificate with its key, and parses them unless the files are unchanged. Damaged ones are restored from
   * their copy.
   */
  async #read(fingerprint: string): Promise<ReadCertificate> {
    const pair = await this.#readPair(fingerprint);
    const digest = sha256Hex(`${pair.cert}\0${pair.key}`);
    const known = this.#known.get(fingerprint);
    if (known?.digest === digest) return known;

    const parsed = this.#parse(fingerprint, pair) ?? (await this.#restored(fingerprint));
    const sequence = await this.#place.files.read(`${this.#place.directory}/${fingerprint}/${sequenceFile}`);
    return { digest, found: parsed && { ...parsed, sequence: Number(sequence) || 0 } };
  }

  async #readPair(fingerprint: string, suffix = ''): Promise<Pair> {
    const { files, directory } = this.#place;
    const cert = (await files.read(`${directory}/${fingerprint}/cert.pem${suffix}`)) ?? '';
    return { cert, key: (await files.read(`${directory}/${fingerprint}/key.pem${suffix}`)) ?? '' };
  }

  /** Restores the node's certificate from its backup copy, and returns it; undefined without a valid copy. */
  async #restored(fingerprint: string): Promise<ParsedCertificate | undefined> {
    if (this.#place.identity.kind !== 'node') return undefined;
    const copy = await this.#readPair(fingerprint, copySuffix);
    const found = this.#parse(fingerprint, copy);
    if (found) await this.#writePair(fingerprint, copy);
    return found;
  }

  /**
   * Parses a certificate; undefined if it does not match its key, as after a crash or a manual change. A new one is
   * then requested.
   */
  #parse(fingerprint: string, { cert, key }: Pair): ParsedCertificate | undefined {
    try {
      if (fingerprintSha256(cert) !== fingerprint || this.#problemOf(cert, readPrivateKey(key)) !== undefined)
        return undefined;
      const [, issuer] = readCertificates(cert);
      return {
        fingerprint,
        ...validityOfCertificate(new X509Certificate(cert)),
        issuer: issuer && caIdOf(new X509Certificate(issuer).publicKey),
      };
    } catch {
      return undefined;
    }
  }
}

/** Joins a certificate and its chain: the leaf first, then its issuers, each once. */
function chainOf(certPem: string, chainPem: string): string {
  const leaf = certPem.trim();
  const rest = chainPem.trim().startsWith(leaf) ? chainPem.trim().slice(leaf.length).trim() : chainPem.trim();
  return rest === '' ? `${leaf}\n` : `${leaf}\n${rest}\n`;
}
