// Issues certificates from the CA directory: for etcd, for its clients, and for this command.
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { PhotonError } from '#model/core/errors.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { type Authorities, isUnexpired, loadAuthorities } from '#pki/ca/authority.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { trustAnchors } from '#pki/verify.ts';
import { anchoredCluster, issueStoreCertificate } from '#pki/ca/issue.ts';
import { validityOfCertificate } from '#pki/x509/certificate.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { isIssuing, signingCa, trustedRoots } from '#plan/certificates/ca-record.ts';
import { certificateState, memberLifetimeMs } from '#plan/certificates/lifetime.ts';
import type { StoreClient } from '#plan/access/access-roles.ts';
import type { StoreIdentity } from '#store/options.ts';

/** A certificate with its chain, its key, and the roots to verify the peer. */
export interface Issued extends Required<StoreIdentity> {
  notAfter: number;
}

const yearMs = 365 * 86_400_000;
/** For the certificate of this command: longer than any run. */
const ownLifetimeMs = 3_600_000;

export class StoreCa {
  readonly #generations: readonly Authorities[];
  readonly #clusterId: string;
  readonly #now: number;
  #record: CertificateAuthorities | undefined;
  #fallbackSigner: Authorities | undefined;

  private constructor(generations: readonly Authorities[], clusterId: string, now: number) {
    this.#generations = generations;
    this.#clusterId = clusterId;
    this.#now = now;
  }

  static async open({ dir, passphrase }: CaSource, clusterId: string, now: number): Promise<StoreCa> {
    const generations = await loadAuthorities(dir, passphrase);
    const [first] = generations;
    if (first.clusterId !== clusterId)
      throw new PhotonError('invalid_argument', `the CA belongs to cluster ${first.clusterId}, not ${clusterId}`, {
        where: dir,
        next: 'Name the directory of this cluster with --ca-dir',
      });
    return new StoreCa(generations, clusterId, now);
  }

  /** Sets the CA record of the store. Until then, all generations in the directory count as current. */
  learn(record: CertificateAuthorities | undefined): void {
    this.#record = record;
  }

  /**
   * Uses the issuer of this certificate if there is no CA record: during a rotation, nodes may not trust the newest CA
   * yet.
   */
  signLike(certPem: string): void {
    this.#fallbackSigner = this.#generations.find(({ issuing }) => certPem.includes(issuing.certPem));
  }

  /** Returns the CAs that sign now or next: etcd must accept certificates of all of them. */
  current(): readonly Authorities[] {
    const record = this.#record;
    const unexpired = this.#generations.filter((generation) => isUnexpired(generation, this.#now));
    if (!record) return unexpired;
    const ids = new Set(
      record.authorities
        .filter((authority) => isIssuing(authority) && authority.state !== 'retired')
        .map(({ ca_id }) => ca_id),
    );
    return unexpired.filter(({ issuing }) => ids.has(issuing.caId));
  }

  /** Returns the time after which no certificate of these CAs is valid. */
  lastExpiry(): number {
    return Math.max(...this.#generations.map(({ issuing }) => issuing.certificate.validToDate.getTime()));
  }

  /** Returns the roots that programs trust, in one PEM. */
  roots(): string {
    return [
      ...new Set(this.#generations.filter((generation) => this.isTrusted(generation)).map(({ root }) => root.certPem)),
    ].join('');
  }

  /** Checks whether a PEM contains only roots of this cluster, including retired ones. */
  isOwn(pem: string): boolean {
    return trustAnchors(pem).every(
      (root) =>
        anchoredCluster(root) === this.#clusterId || root.subject.startsWith(`O=${this.#clusterId}\nCN=PhotonCloud `),
    );
  }

  /** Checks whether the store's CA record trusts a generation's root. Without a record, all are trusted. */
  isTrusted({ root }: Authorities): boolean {
    return this.#record === undefined || trustedRoots(this.#record).some(({ ca_id }) => ca_id === root.caId);
  }

  /** Issues the certificate with which this command authenticates to etcd. */
  own(generation: Authorities): Issued {
    return this.#issue(generation, { kind: 'controller' }, ownLifetimeMs);
  }

  client(client: StoreClient, lifetimeMs: number): Issued {
    return this.#issue(this.#signing(), client, lifetimeMs);
  }

  /** Issues the certificate of the etcd member on `host`; also valid for localhost. */
  member(host: string): Issued {
    const dns = isIP(host) ? ['localhost'] : [host, 'localhost'];
    const ips = [...(isIP(host) ? [host] : []), '127.0.0.1', '::1'];
    return this.#issue(this.#signing(), { kind: 'etcd' }, memberLifetimeMs, { dns, ips: [...new Set(ips)] });
  }

  /** Checks whether the signing CA has issued the certificate, it is not due, and it is valid for another month. */
  isFresh(certPem: string): boolean {
    const certificate = new X509Certificate(certPem);
    const isOfSigningCa = certificate.checkIssued(this.#signing().issuing.certificate);
    return isOfSigningCa && !this.isDue(certPem) && this.#isValidForAMonth(certificate);
  }

  /** Checks whether one of these CAs has issued the certificate, and it is old, expired or not valid yet. */
  isDue(certPem: string): boolean {
    const certificate = new X509Certificate(certPem);
    const isOwn = this.#generations.some(({ issuing }) => certificate.checkIssued(issuing.certificate));
    const noJitter = 0;
    return isOwn && certificateState(validityOfCertificate(certificate), noJitter, this.#now) !== 'good';
  }

  /** Returns why a certificate that etcd uses should be replaced; undefined if it is fine, or not from this CA. */
  doubtAbout(certificate: X509Certificate): string | undefined {
    const current = this.current();
    const issuer = this.#generations.find(({ issuing }) => certificate.checkIssued(issuing.certificate));
    if (!issuer) return undefined;
    if (!current.includes(issuer)) return `uses a certificate of the CA ${issuer.issuing.caId}, which no longer signs`;
    return this.#isValidForAMonth(certificate)
      ? undefined
      : `uses a certificate that expires ${timestamp(certificate.validToDate.getTime())}`;
  }

  #isValidForAMonth(certificate: X509Certificate): boolean {
    return certificate.validToDate.getTime() > this.#now + yearMs / 12;
  }

  /**
   * Returns the CA generation that signs: the one that the store's record names, else that of `signLike`, else the
   * newest.
   */
  #signing(): Authorities {
    const signing = this.#record && signingCa(this.#record);
    const found =
      this.#generations.find(({ issuing }) => issuing.caId === signing?.ca_id) ??
      this.#fallbackSigner ??
      this.#generations.at(-1);
    if (!found) throw new PhotonError('internal', 'the CA has no generations');
    return found;
  }

  /** Creates a key and a certificate for a client or a member of the store. */
  #issue(
    { issuing }: Authorities,
    client: StoreClient,
    lifetimeMs: number,
    names?: { dns: string[]; ips: string[] },
  ): Issued {
    const { privateKey, privateKeyPem } = generateKey();
    const request = {
      clusterId: this.#clusterId,
      client,
      publicKey: privateKey,
      now: this.#now,
      lifetimeMs,
      ...(names && { names }),
    };
    const { certPem, notAfter } = issueStoreCertificate(issuing, request);
    return { ca: this.roots(), cert: certPem + issuing.certPem, key: privateKeyPem, notAfter };
  }
}
