// Gives a program a certificate that agents accept while it runs: the store lists it under a lease.
// Guarantees: the key stays in memory. After a crash of the program, the certificate is refused once its lease has
// expired.
// The caller must: call `close`.
import type { ClusterPorts } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { LeaseHolder } from '#store/lease.ts';

export interface ClientOptions extends ClusterPorts, Pick<ClientCertificate, 'user'> {
  /** Default: `operator`. */
  role?: ClientCertificate['role'];
}

/** In PEM. */
export interface ClientIdentity {
  certPem: string;
  keyPem: string;
  close(): Promise<void>;
}

const ttlS = 60;
const retryMs = 1000;
/** Longer than any run, also of a controller: the lease ends it. */
const lifetimeMs = 3650 * 86_400_000;

/**
 * Creates a self-signed client certificate, and lists it in the store under a lease, so that agents accept it until
 * `close`. Throws `store_denied` if this client of the store may not register certificates.
 */
export async function registerClient(options: ClientOptions): Promise<ClientIdentity> {
  const { clock, clusterId, role = 'operator', store, user } = options;
  const { privateKey, privateKeyPem } = generateKey();
  const { certPem, fingerprintSha256, notAfter } = selfSigned('photoncloud client', {
    privateKey,
    now: clock.now(),
    lifetimeMs,
  });
  const key = keyOf(clusterId, 'client-certificate', fingerprintSha256);
  const value = encodeRecord({ fingerprint_sha256: fingerprintSha256, user, role, expires_at: timestamp(notAfter) });
  const { promise: listed, resolve, reject } = Promise.withResolvers<void>();
  // Writes the record under each new lease, and retries a failed write while that lease is current.
  const onHeld = (lease: string): void =>
    void store
      .transact([], [{ type: 'put', key, value, lease }])
      .then(() => resolve())
      .catch((thrown: unknown) => {
        reject(thrown);
        clock.after(retryMs, () => holder.current() === lease && onHeld(lease));
      });
  const holder = new LeaseHolder(store, { ...options, ttlS, onHeld });
  const close = () => holder.close({ revoke: true });
  try {
    await listed;
  } catch (thrown) {
    await close();
    throw thrown;
  }
  return { certPem, keyPem: privateKeyPem, close };
}
