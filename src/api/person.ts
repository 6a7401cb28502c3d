// How a person reaches the APIs of a cluster: with which certificate, and at which controllers.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { PersonRole } from '#plan/access/access-roles.ts';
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

/** The caller must call `close`. Throws `api_denied` if the store does not list the person's certificate, and the person may not register another. */
export async function openIdentity(options: PersonOptions): Promise<{ own: ClientIdentity; role: PersonRole }> {
  const listed = await listedCertificate(options);
  if (listed && options.certificate) return { own: { ...options.certificate, close: () => Promise.resolve() }, role: listed.role };
  return { own: await register(options), role: 'operator' };
}

/** The URLs of the live controllers. */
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

/** The record of the person's own certificate, if `store credentials` has listed it. */
export async function listedCertificate({ certificate, clusterId, store }: PersonOptions): Promise<ClientCertificate | undefined> {
  if (!certificate) return undefined;
  const { kv } = await store.get(keyOf(clusterId, 'client-certificate', fingerprintSha256(certificate.certPem)));
  const parsed = kv && parseEntry(clusterId, kv);
  return parsed?.ok && parsed.kind === 'client-certificate' ? parsed.entry.record : undefined;
}

function register(options: PersonOptions): Promise<ClientIdentity> {
  return registerClient({ ...options, log: silentLog, role: 'operator' }).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError) || thrown.code !== 'store_denied') throw thrown;
    throw new PhotonError('api_denied', 'the cluster does not know your certificate yet', {
      next: 'Ask an operator with the CA directory to renew it: photoncloud-ctl store credentials --name NAME',
      cause: thrown,
    });
  });
}
