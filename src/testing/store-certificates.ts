// Certificates for an etcd with TLS and for its clients, issued by the same code as in production.
// Guarantees: all files are in one temporary directory; close() removes it.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueStoreCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { StoreClient } from '#plan/access/access-roles.ts';
import type { EtcdOptions } from './etcd.ts';

export interface ClientFiles {
  caFile: string;
  certFile: string;
  keyFile: string;
}

export class StoreCertificates {
  readonly dir = mkdtempSync(join(tmpdir(), 'photoncloud-store-'));
  readonly clusterId: string;
  readonly authorities;
  readonly caFile = join(this.dir, 'ca.crt');

  constructor(clusterId: string) {
    this.clusterId = clusterId;
    this.authorities = createAuthorities({ clusterId, now: Date.now() });
    writeFileSync(this.caFile, this.authorities.root.certPem);
  }

  /** For `startEtcd`. */
  tls(): NonNullable<EtcdOptions['tls']> {
    const { certFile, keyFile } = this.write('etcd', { kind: 'etcd' }, 365 * 86_400_000);
    return { certFile, keyFile, caFile: this.caFile, clientCertificates: true };
  }

  /** Writes a certificate and its key, and replaces existing ones with this name. */
  write(name: string, client: StoreClient, lifetimeMs = 86_400_000): ClientFiles {
    const { privateKey, privateKeyPem } = generateKey();
    const { clusterId, caFile } = this;
    const { issuing } = this.authorities;
    const names = client.kind === 'etcd' ? { names: { dns: ['localhost'], ips: ['127.0.0.1'] } } : {};
    const leaf = issueStoreCertificate(issuing, {
      clusterId,
      client,
      ...names,
      publicKey: privateKey,
      now: Date.now(),
      lifetimeMs,
    });
    const certFile = join(this.dir, name, 'client.crt');
    const keyFile = join(this.dir, name, 'client.key');
    mkdirSync(join(this.dir, name), { recursive: true });
    writeFileSync(keyFile, privateKeyPem, { mode: 0o600 });
    writeFileSync(certFile, leaf.certPem + issuing.certPem);
    return { caFile, certFile, keyFile };
  }

  close(): void {
    rmSync(this.dir, { recursive: true, force: true });
  }
}
