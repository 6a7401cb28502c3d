// The PKI of a company, made with OpenSSL: an RSA root, and below it a CA with an EC key that signs the requests of
// clusters.
import { OpensslWorkshop, type OpensslTerms, type Pair } from './openssl.ts';

/** Extensions of a CA. */
export const caExtensions = (pathLength: number): string[] => [
  `basicConstraints = critical, CA:TRUE, pathlen:${pathLength}`,
  'keyUsage = critical, keyCertSign, cRLSign',
];

/** Returns the time in so many days, as `OpensslTerms` has it. */
export const inDays = (days: number): string =>
  `${new Date(Date.now() + days * 86_400_000).toISOString().replace(/\D/g, '').slice(0, 14)}Z`;

/** The PKI replaces the subject of each request, as many do. */
const clusterSubject = '/O=Example Corp/CN=Example Cluster CA';

export class CompanyPki extends OpensslWorkshop {
  readonly root = this.certificate(undefined, {
    key: 'rsa',
    subject: '/O=Example Corp/CN=Example Root',
    extensions: caExtensions(2),
  });
  readonly issuer = this.authority();

  /** Creates a CA below the root. */
  authority(terms: OpensslTerms = {}): Pair {
    const usual = { key: 'secp384r1', subject: '/O=Example Corp/CN=Example Issuing CA', extensions: caExtensions(1) };
    return this.certificate(this.root, { ...usual, ...terms });
  }

  /** Signs a request for a year. Returns the files of the certificate, its issuer and the root. */
  answer(requestPem: string, terms: OpensslTerms = {}, issuer = this.issuer): [string, string, string] {
    const extensions = [...caExtensions(0), 'extendedKeyUsage = serverAuth'];
    const usual = { subject: clusterSubject, extensions, digest: 'sha384', endDate: inDays(365) };
    return [this.sign(issuer, requestPem, { ...usual, ...terms }), issuer.certFile, this.root.certFile];
  }

  /**
   * Issues certificates that name the cluster's controller and its node `node-1`, each with its whole chain: by the
   * root, by the issuer of the cluster's CA, and by a sibling of that CA with the same name.
   */
  impostors(clusterId: string): { cert: string; key: string }[] {
    const sibling = this.certificate(this.issuer, { subject: clusterSubject, extensions: caExtensions(0) });
    const extensions = [
      'keyUsage = critical, digitalSignature',
      'extendedKeyUsage = serverAuth, clientAuth',
      `subjectAltName = URI:spiffe://photoncloud/${clusterId}/node/node-1, IP:127.0.0.1`,
    ];
    return [[this.root], [this.issuer, this.root], [sibling, this.issuer, this.root]].map((chain) => {
      const leaf = this.certificate(chain[0], { subject: `/O=${clusterId}/CN=controller@${clusterId}`, extensions });
      return { cert: [leaf, ...chain].map(({ certPem }) => certPem).join(''), key: leaf.keyPem };
    });
  }
}
