// Stores the certificates of one identity on disk. Each has its own directory, named by its fingerprint, with its key
// and its chain.
// Guarantees: a key is written with mode 0600 before its certificate. Incomplete pairs and certificates of another
// identity are ignored. The current certificate stays in use until a new one is complete. A node's own certificate has
// a copy, because without it neither the store nor a controller would give it a new one.
// The caller must: make one change at a time.
import { X509Certificate } from 'node:crypto';
import type { Clock, Files, SignedCertificate, Signer } from '#platform/ports.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { caIdOf, generateKey, type KeyPair, readPrivateKey } from '#pki/x509/keys.ts';
import { type SpiffeIdentity, spiffeId } from '#pki/spiffe.ts';
import { certificateState, jitterOf, issuedAtOf, renewalAt, replacementDelayMs } from '#plan/certificates/lifetime.ts';
import type { CertificateView } from '#plan/core/node/snapshot.ts';
import type { TrustBundle } from './trust-bundle.ts';

interface StoredCertificate {
  fingerprint: string;
  notBefore: number;
  notAfter: number;
  /** Id of the CA that issued it; undefined if its chain does not name one. */
  issuer: string | undefined;
}

interface ReadCertificate {
  /** Digest of the files, to notice changes. */
  digest: string;
  /** Undefined if the files are not a valid certificate with its key. */
  found: StoredCertificate | undefined;
}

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
  #current: StoredCertificate | undefined;
  #names: string[] = [];
  /** By directory: caches the parsed files, which are read often and rarely change. */
  #known: ReadonlyMap<string, ReadCertificate> = new Map();
  /** The state of the last issued certificate when it arrived, and the monotonic time. */
  #arrival: { state: CertificateView['state'] | undefined; atMs: number } | undefined;

  constructor(place: CertificatePlace) {
    this.#place = place;
  }

  /**
   * Returns the newest complete certificate, with its files and the time of its renewal; undefined if there is none.
   * `issuer.turnMs` is how long it waits for its replacement after a change of the CA.
   */
  current(): CertificateView | undefined {
    if (!this.#current) return undefined;
    const { fingerprint, notBefore, notAfter, issuer } = this.#current;
    // The fingerprint spreads renewals over time, with the same result after a restart.
    const jitter = jitterOf(fingerprint);
    const atMs = issuedAtOf({ notBefore, notAfter });
    const directory = `${this.#place.directory}/${fingerprint}`;
    return {
      fingerprint,
      notAfter,
      state: certificateState({ notBefore, notAfter }, jitter, this.#place.clock.now()),
      renewAt: renewalAt({ notBefore, notAfter }, jitter),
      certFile: `${directory}/cert.pem`,
      keyFile: `${directory}/key.pem`,
      ...(issuer !== undefined && {
        issuer: { caId: issuer, atMs, turnMs: replacementDelayMs({ notBefore, notAfter }, atMs, jitter) },
      }),
    };
  }

  /** Returns the directories of all other certificates, also of incomplete ones. */
  previous(): string[] {
    return this.#names.filter((name) => name !== this.#current?.fingerprint);
  }

  /** Reads the certificates in the directory, and finds the current one. */
  async scan(): Promise<void> {
    const { files, directory } = this.#place;
    const names = (await files.list(directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    let current: StoredCertificate | undefined;
    const known = new Map<string, ReadCertificate>();
    for (const name of names) {
      const certificate = await this.#read(name);
      known.set(name, certificate);
      if (certificate.found && (!current || isNewer(certificate.found, current))) current = certificate.found;
    }
    this.#known = known;
    this.#names = names;
    this.#current = current;
  }

  /** Creates a key, requests a certificate for it, and stores both beside the previous one. */
  async issue(signer: Signer, service?: string): Promise<void> {
    this.#refuseRepeat();
    const key = generateKey();
    const inUse = this.#current?.fingerprint;
    const request = {
      csrPem: createCsr(key.privateKey),
      ...(service !== undefined && { service }),
      ...(inUse !== undefined && { inUse }),
    };
    const signed = await signer.sign(request);
    const beginsMs = new X509Certificate(signed.certPem).validFromDate.getTime();
    // Programs with correct clocks would reject this certificate until its start. The node would then have no valid one
    // to request another.
    if (this.current()?.state === 'renew' && beginsMs > this.#place.clock.now()) {
      throw new PhotonError(
        'certificate_invalid',
        `the new one is not valid before ${timestamp(beginsMs)}; the agent keeps the current one`,
        {
          where: `certificate of ${this.#subject()}`,
          next: 'Check the clocks of this machine and of the controllers',
        },
      );
    }
    await this.#place.bundle.add(signed.bundlePem);
    await this.place(key, signed);
    this.#arrival = { state: this.current()?.state, atMs: this.#place.clock.monotonic() };
  }

  /** Throws `certificate_invalid` for a while after a certificate has arrived that this clock wants replaced at once. */
  #refuseRepeat(): void {
    const { atMs = 0, state = 'good' } = this.#arrival ?? {};
    const isRecent = this.#place.clock.monotonic() - atMs < repeatAfterMs;
    if (state === 'good' || !isRecent || state !== this.current()?.state) return;
    throw new PhotonError('certificate_invalid', 'by this clock, a new certificate is already due for renewal', {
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
    this.#current = undefined;
    await this.prune(this.#names);
  }

  async prune(directories: readonly string[]): Promise<void> {
    const { files, directory } = this.#place;
    for (const name of directories) if (name !== this.#current?.fingerprint) await files.remove(`${directory}/${name}`);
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
    const found = this.#parse(fingerprint, pair) ?? (await this.#restored(fingerprint));
    return { digest, found };
  }

  async #readPair(fingerprint: string, suffix = ''): Promise<Pair> {
    const { files, directory } = this.#place;
    const cert = (await files.read(`${directory}/${fingerprint}/cert.pem${suffix}`)) ?? '';
    return { cert, key: (await files.read(`${directory}/${fingerprint}/key.pem${suffix}`)) ?? '' };
  }

  /** Restores the node's certificate from its backup copy, and returns it; undefined without a valid copy. */
  async #restored(fingerprint: string): Promise<StoredCertificate | undefined> {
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
  #parse(fingerprint: string, { cert, key }: Pair): StoredCertificate | undefined {
    try {
      if (fingerprintSha256(cert) !== fingerprint || this.#problemOf(cert, readPrivateKey(key)) !== undefined)
        return undefined;
      const { validFromDate, validToDate } = new X509Certificate(cert);
      const [, issuer] = readCertificates(cert);
      return {
        fingerprint,
        notBefore: validFromDate.getTime(),
        notAfter: validToDate.getTime(),
        issuer: issuer && caIdOf(new X509Certificate(issuer).publicKey),
      };
    } catch {
      return undefined;
    }
  }
}

/**
 * Checks whether certificate `a` begins after `b`. If both begin in the same second, the one with the later expiry is
 * newer.
 */
function isNewer(a: StoredCertificate, b: StoredCertificate): boolean {
  return a.notBefore > b.notBefore || (a.notBefore === b.notBefore && a.notAfter > b.notAfter);
}

/** Joins a certificate and its chain: the leaf first, then its issuers, each once. */
function chainOf(certPem: string, chainPem: string): string {
  const leaf = certPem.trim();
  const rest = chainPem.trim().startsWith(leaf) ? chainPem.trim().slice(leaf.length).trim() : chainPem.trim();
  return rest === '' ? `${leaf}\n` : `${leaf}\n${rest}\n`;
}
