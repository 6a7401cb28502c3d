// How a person reaches the APIs of a cluster: with which certificate, and at which controllers.
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { trustedRoots } from '#plan/certificates/ca-record.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { silentLog } from '#platform/silent-log.ts';
import { findRoot } from './find-root.ts';
import { type ClientIdentity, type ClientOptions, registerClient } from '#api/clients/register.ts';

/** The cluster to ask, and the person on whose behalf to ask. */
export interface PersonOptions extends Pick<ClientOptions, 'clock' | 'clusterId' | 'random' | 'store' | 'user'> {
  /** The person's certificate and key, in PEM. If it is absent or the store does not list it, a temporary one is registered for `user`. */
  certificate: { certPem: string; keyPem: string } | undefined;
}

const controllerMs = 5000;

/** Returns the operator's own certificate if the store lists it, else a temporary one. The caller must call `close`. */
export async function openIdentity(options: PersonOptions): Promise<ClientIdentity> {
  if (options.certificate && (await listedCertificate(options))) return { ...options.certificate, close: () => Promise.resolve() };
  return registerClient({ ...options, log: silentLog });
}

/** Returns the URLs of the live controllers. */
export async function controllerApis({ clusterId, store }: Pick<PersonOptions, 'clusterId' | 'store'>): Promise<string[]> {
  const controllers = (await store.list(prefixOf(clusterId, 'controller'))).kvs.flatMap((one) => parseEntry(clusterId, one) ?? []);
  return controllers.flatMap((one) => (one.ok && one.kind === 'controller' ? one.entry.record.api : []));
}

/** Calls `use` with each live controller and its root, or with those at `only`, until a call does not throw `api_unreachable`. */
export async function withController<R>(
  { clusterId, store }: Pick<PersonOptions, 'clusterId' | 'store'>,
  use: (api: string, rootPem: string) => Promise<R>,
  only?: readonly string[],
): Promise<R> {
  const [apis, { kv }] = await Promise.all([controllerApis({ clusterId, store }), store.get(keyOf(clusterId, 'ca'))]);
  const authorities = kv && parseEntry(clusterId, kv);
  const roots = authorities?.ok && authorities.kind === 'ca' ? trustedRoots(authorities.entry.record) : [];
  const fingerprints = roots.map(({ fingerprint_sha256 }) => fingerprint_sha256);
  let last: unknown = new PhotonError('api_unreachable', 'no controller with an API runs', { next: 'See: photoncloud-ctl status' });
  for (const api of only ?? apis) {
    let rootPem: string | undefined;
    try {
      ({ rootPem } = await findRoot(api, fingerprints, controllerMs));
      return await use(api, rootPem);
    } catch (thrown) {
      if (rootPem !== undefined && !(thrown instanceof PhotonError && thrown.code === 'api_unreachable')) throw thrown;
      last = thrown;
    }
  }
  throw last;
}

/** Returns the record of the person's own certificate, if `store credentials` has listed it. */
export async function listedCertificate({ certificate, clusterId, store }: PersonOptions): Promise<ClientCertificate | undefined> {
  if (!certificate) return undefined;
  const { kv } = await store.get(keyOf(clusterId, 'client-certificate', fingerprintSha256(certificate.certPem)));
  return parseRecord(clusterId, 'client-certificate', kv);
}
