// Creates certificates and requests with OpenSSL, as an independent check of the PKI code and as a source of invalid
// ones.
// Guarantees: each workshop has its own temporary directory; close() removes it.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startsRealPart } from './real-parts.ts';

export interface OpensslSubject {
  /** `prime256v1`, `secp384r1`, …, or `rsa`. */
  key?: string;
  /** Lines of an extension section: `subjectAltName = URI:spiffe://…`. */
  extensions?: readonly string[];
  subject?: string;
}

/** Times have the format of `openssl ca -startdate`: YYYYMMDDHHMMSSZ. */
export interface OpensslTerms extends OpensslSubject {
  startDate?: string;
  endDate?: string;
  digest?: string;
}

export interface Pair {
  certFile: string;
  keyFile: string;
  certPem: string;
  keyPem: string;
}

export class OpensslWorkshop {
  readonly dir = mkdtempSync(join(tmpdir(), 'photoncloud-openssl-'));
  #count = 0;

  run(...args: string[]): string {
    startsRealPart('OpenSSL');
    return execFileSync('openssl', args, { cwd: this.dir, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
  }

  /** The output of a failed command; undefined if the command succeeds. */
  failure(...args: string[]): string | undefined {
    try {
      this.run(...args);
      return undefined;
    } catch (error) {
      const { stdout, stderr } = error as { stdout: string; stderr: string };
      return `${stdout}${stderr}`;
    }
  }

  write(content: string): string {
    const path = join(this.dir, `${this.#count++}.pem`);
    writeFileSync(path, content, { mode: 0o600 });
    return path;
  }

  /** A certificate request in PEM format. */
  request({ key = 'prime256v1', extensions = [], subject = '/' }: OpensslSubject = {}): string {
    const config = this.write(
      [
        '[req]',
        'distinguished_name = dn',
        ...(extensions.length > 0 ? ['req_extensions = ext'] : []),
        '[dn]',
        '[ext]',
        ...extensions,
      ].join('\n'),
    );
    return this.run('req', '-new', '-config', config, '-key', this.#newKey(key), '-subj', subject, '-utf8');
  }

  /** A certificate, self-signed without an issuer. */
  certificate(issuer: Pair | undefined, what: OpensslTerms): Pair {
    const keyFile = this.#newKey(what.key ?? 'prime256v1');
    const request = this.run('req', '-new', '-config', this.#ca([]), '-key', keyFile, '-subj', what.subject ?? '/CN=x');
    const certFile = this.sign(issuer ?? { keyFile }, request, what);
    return { certFile, keyFile, certPem: readFileSync(certFile, 'utf8'), keyPem: readFileSync(keyFile, 'utf8') };
  }

  /** Signs a request in PEM, and returns the file of the certificate. `what.subject` replaces that of the request. */
  sign(issuer: { certFile?: string; keyFile: string }, requestPem: string, what: OpensslTerms): string {
    const base = this.#ca(what.extensions ?? []);
    const request = this.write(requestPem);
    const certFile = join(this.dir, `${this.#count++}.pem`);
    const times = ['-startdate', what.startDate ?? '20200101000000Z', '-enddate', what.endDate ?? '20991231235959Z'];
    const digest = ['-md', what.digest ?? 'sha256'];
    const by = [
      ...(issuer.certFile === undefined ? ['-selfsign'] : ['-cert', issuer.certFile]),
      '-keyfile',
      issuer.keyFile,
    ];
    const subject = what.subject === undefined ? [] : ['-subj', what.subject];
    this.run(
      'ca',
      '-batch',
      '-notext',
      '-config',
      base,
      '-extensions',
      'ext',
      ...digest,
      ...times,
      ...by,
      ...subject,
      '-in',
      request,
      '-out',
      certFile,
    );
    return certFile;
  }

  /** Writes an existing CA certificate and its key to files, to issue other certificates with it. */
  adopt(certPem: string, keyPem: string): Pair {
    return { certFile: this.write(certPem), keyFile: this.write(keyPem), certPem, keyPem };
  }

  close(): void {
    rmSync(this.dir, { recursive: true, force: true });
  }

  #newKey(kind: string): string {
    const how = kind === 'rsa' ? ['-algorithm', 'RSA'] : ['-algorithm', 'EC', '-pkeyopt', `ec_paramgen_curve:${kind}`];
    return this.write(this.run('genpkey', ...how));
  }

  #ca(extensions: readonly string[]): string {
    const database = this.write('');
    const sections = [
      '[ca]',
      'default_ca = x',
      '[x]',
      `new_certs_dir = ${this.dir}`,
      `database = ${database}`,
      'rand_serial = yes',
      'policy = any',
      'unique_subject = no',
      '[any]',
      'commonName = optional',
      'organizationName = optional',
      '[req]',
      'distinguished_name = dn',
      '[dn]',
      '[ext]',
      ...extensions,
    ];
    return this.write(sections.join('\n'));
  }
}
