// A client's credentials for etcd, and the CAs that it trusts: from files, or the program's own.
// Guarantees: refuses an impossible configuration before any connection, and names the file and the setting.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { IOptions } from 'etcd3';
import { PhotonError } from '#model/core/errors.ts';
import { machineCas } from '#platform/net/machine-cas.ts';
import type { StoreOptions } from '#store/options.ts';

/** Options of a client that may be renewed, unlike its endpoint. */
export type Secrets = Pick<IOptions, 'credentials' | 'auth'>;

/** Reads and checks the credentials. Throws `invalid_config`. */
export function readSecrets(options: StoreOptions): Secrets {
  const secure = checkEndpoints(options.endpoints);
  const { caFile, certFile, keyFile } = options;
  const file = caFile ?? certFile ?? keyFile;
  // A configured certificate shows that the operator expects TLS.
  if (!secure && file !== undefined) {
    throw new PhotonError('invalid_config', 'certificates for etcd are configured, but the endpoints are http', {
      where: file,
      expected: 'https endpoints, or none of ca_file, cert_file and key_file',
    });
  }
  const credentials = secure ? readCredentials(options) : undefined;
  const password =
    options.passwordFile === undefined
      ? options.password
      : readText(options.passwordFile, 'password_file').replace(/\r?\n$/, '');
  if ((options.username === undefined) !== (password === undefined)) {
    throw new PhotonError('invalid_config', 'etcd needs both a user and a password, but only one is configured', {
      expected: 'username and password_file, or neither',
    });
  }
  return {
    ...(credentials && { credentials }),
    ...(options.username !== undefined && password !== undefined && { auth: { username: options.username, password } }),
  };
}

/**
 * Returns advice if the client certificate is not valid at `now` (ms since the epoch); undefined if it is, or if there
 * is none.
 */
export function validityAdvice({ credentials }: Secrets, now: number): string | undefined {
  if (!credentials || !('certChain' in credentials) || !credentials.certChain) return undefined;
  const { validFromDate, validToDate } = new X509Certificate(credentials.certChain);
  if (now > validToDate.getTime()) return `The client certificate expired at ${validToDate.toISOString()}: renew it`;
  if (now < validFromDate.getTime())
    return `The client certificate is not valid before ${validFromDate.toISOString()}: check this machine's clock`;
  return undefined;
}

/** Checks the endpoints, and returns whether they use TLS. */
function checkEndpoints(endpoints: readonly string[]): boolean {
  if (endpoints.length === 0)
    throw new PhotonError('invalid_config', 'no etcd endpoint is configured', { expected: 'http://host:port' });
  const schemes = new Set<string>();
  for (const endpoint of endpoints) {
    const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
    const plain = url && (url.pathname === '/' || url.pathname === '') && url.search === '' && url.username === '';
    if (!plain || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
      throw new PhotonError('invalid_config', 'invalid etcd endpoint', {
        where: endpoint,
        expected: 'http://host:port or https://host:port',
      });
    }
    schemes.add(url.protocol);
  }
  if (schemes.size > 1)
    throw new PhotonError('invalid_config', 'the etcd endpoints mix http and https', {
      expected: 'one scheme for all',
    });
  return schemes.has('https:');
}

/**
 * Returns the CA and the client certificate for gRPC: from the configured files, or else from the program's own
 * identity. Without a CA from either, the machine's CAs are trusted.
 */
function readCredentials(options: StoreOptions): NonNullable<IOptions['credentials']> {
  const { caFile, certFile, keyFile } = options;
  if ((certFile === undefined) !== (keyFile === undefined)) {
    throw new PhotonError('invalid_config', 'a client certificate needs its key', {
      expected: 'cert_file and key_file, or neither',
    });
  }
  const own = options.identity?.() ?? {};
  const ca = caFile === undefined ? own.ca && Buffer.from(own.ca) : readCertificate(caFile, 'ca_file').pem;
  return {
    rootCertificate: ca || Buffer.from(machineCas()),
    ...(certFile !== undefined && keyFile !== undefined
      ? readIdentity(certFile, keyFile)
      : own.cert && own.key && { certChain: Buffer.from(own.cert), privateKey: Buffer.from(own.key) }),
  };
}

/** Reads a client certificate and its key. Throws if they do not belong together. */
function readIdentity(certFile: string, keyFile: string): { certChain: Buffer; privateKey: Buffer } {
  const { pem, certificate } = readCertificate(certFile, 'cert_file');
  const privateKey = Buffer.from(readText(keyFile, 'key_file'));
  let matches: boolean;
  try {
    matches = certificate.checkPrivateKey(createPrivateKey(privateKey));
  } catch (cause) {
    throw new PhotonError('invalid_config', 'key_file contains no private key', {
      where: keyFile,
      expected: 'a private key in PEM',
      cause,
    });
  }
  if (!matches)
    throw new PhotonError('invalid_config', `key_file does not match the certificate in cert_file, ${certFile}`, {
      where: keyFile,
    });
  return { certChain: pem, privateKey };
}

/**
 * Reads and checks a certificate: Node accepts any text as an empty list of certificates, and then silently trusts no
 * server.
 */
function readCertificate(path: string, setting: string): { pem: Buffer; certificate: X509Certificate } {
  const pem = Buffer.from(readText(path, setting));
  try {
    // Parses the first certificate as a check; the file may contain more.
    return { pem, certificate: new X509Certificate(pem) };
  } catch (cause) {
    throw new PhotonError('invalid_config', `${setting} contains no certificate`, {
      where: path,
      expected: 'a certificate in PEM',
      cause,
    });
  }
}

function readText(path: string, setting: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new PhotonError('invalid_config', `could not read ${setting} (${code ?? message})`, {
      where: path,
      expected: 'a file that this user may read',
      cause,
    });
  }
}
