// Gives an operator with the CA directory full access to the store.
import { readFile } from 'node:fs/promises';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { StoreAccess } from '#store/etcd/access.ts';
import { checkClusterFormat } from '#store/format-guard.ts';
import type { StoreOptions } from '#store/options.ts';
import { saveCredentials } from './client-config.ts';
import { readRecord } from '#ops/store/read.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { StoreCa } from './certificates.ts';
import { commonCa, type Member, readMember } from './members.ts';
import { operatorLifetimeMs } from '#plan/certificates/lifetime.ts';
import type { Store } from '#platform/ports.ts';
import type { InstallContext } from '#install/context.ts';

export interface Administrator<C = InstallContext> {
  storeCa: StoreCa;
  members: readonly Member[];
  /** File with the CA of etcd's own certificates, if it is not the cluster's CA. */
  foreignCa: string | undefined;
  /** Both undefined if etcd does not accept certificates of the cluster's CA. */
  admin?: C;
  access?: StoreAccess;
}

type Reach = Pick<InstallContext, 'clock' | 'clusterId' | 'connection' | 'endpoints'>;

/**
 * Finds the connection with full access; it is undefined if etcd does not accept the CA yet. Throws `store_denied` if
 * authentication is on and the available credentials may not manage users, and `invalid_argument` for an http endpoint.
 */
export async function findAdministrator(
  context: Reach,
  source: CaSource,
): Promise<Omit<Administrator, 'admin' | 'access'> & { connection: StoreOptions | undefined }> {
  refusePlaintext(context.endpoints);
  const storeCa = await StoreCa.open(source, context.clusterId, context.clock.now());
  const { caFile } = context.connection;
  const configuredCaPem = caFile === undefined ? undefined : await readFile(caFile, 'utf8');
  const foreignCa = configuredCaPem === undefined || storeCa.isOwn(configuredCaPem) ? undefined : caFile;
  const ca = (foreignCa && configuredCaPem) ?? storeCa.roots();
  const members = await Promise.all(context.endpoints.map((endpoint) => readMember(endpoint, storeCa, ca)));
  const common = { storeCa, members, foreignCa };
  return { ...common, connection: await administering(context, common) };
}

/**
 * Runs `act` with full access to the store, then closes the connections. If the store does not accept the cluster's CA
 * yet, `act` still runs, without `admin` and `access`. Throws as `findAdministrator`, and for an unsupported format.
 */
export async function asAdministrator<T, C extends InstallContext>(
  context: Reach & { store: Store; over(connection: StoreOptions): C },
  source: CaSource,
  act: (administrator: Administrator<C>) => Promise<T>,
): Promise<T> {
  const { connection, ...common } = await findAdministrator(context, source);
  const { members, storeCa } = common;
  if (!connection) {
    // The configured credentials may still read the CA record; otherwise the newest CA is used.
    const isOutOfReach = members.every(({ anonymous: { answer } }) => answer === 'none' || answer === 'plain');
    storeCa.learn(isOutOfReach ? undefined : await readRecord(context, 'ca', []).catch(() => undefined));
    return act(common);
  }
  const admin = context.over(connection);
  const access = new StoreAccess(context.clusterId, connection);
  try {
    // The permissions of another format would look like excess ones.
    await checkClusterFormat(admin.store, context.clusterId);
    storeCa.learn(await readRecord(admin, 'ca', []));
    return await act({ ...common, admin, access });
  } finally {
    access.close();
    await admin.audit.close();
    await admin.store.close();
  }
}

function refusePlaintext(endpoints: readonly string[]): void {
  const plain = endpoints.find((endpoint) => endpoint.startsWith('http:'));
  if (plain === undefined) return;
  throw new PhotonError('invalid_argument', 'this command needs a store with TLS', {
    where: plain,
    expected: 'https',
    next: `To give the store certificates: ${commandLine('secureStore', { endpoints: endpoints.join().replaceAll('http:', 'https:') })}`,
  });
}

/**
 * Connects with a certificate issued for this run, else with the configured credentials. Undefined if etcd does not
 * accept the CA yet.
 */
async function administering(
  context: Reach,
  { storeCa, members, foreignCa }: Administrator,
): Promise<StoreOptions | undefined> {
  const generation = commonCa(storeCa, members);
  if (!generation) return undefined;
  const { certFile, keyFile, username, password, passwordFile, tls } = context.connection;
  const issued = storeCa.own(generation);
  const withNewCertificate: StoreOptions = {
    endpoints: context.endpoints,
    ...(tls && { tls }),
    identity: () => issued,
    ...(foreignCa !== undefined && { caFile: foreignCa }),
  };
  const configured = {
    ...withNewCertificate,
    ...(certFile !== undefined && keyFile !== undefined && { certFile, keyFile }),
    ...(username !== undefined && { username }),
    ...(password !== undefined && { password }),
    ...(passwordFile !== undefined && { passwordFile }),
  };
  for (const candidate of [withNewCertificate, configured]) {
    const access = new StoreAccess(context.clusterId, candidate);
    try {
      // Only tests whether these credentials may read the users and roles.
      await access.plan([]);
      return candidate;
    } catch (thrown) {
      if (asPhotonError(thrown).code !== 'store_denied') throw thrown;
    } finally {
      access.close();
    }
  }
  throw new PhotonError(
    'store_denied',
    'authentication is already on in etcd, and the given credentials may not manage its users',
    {
      where: withNewCertificate.endpoints.join(', '),
      next: "Run the command once as a user with etcd's role root: --username NAME --password-file FILE, or --cert-file and --key-file",
    },
  );
}

/**
 * Ensures that the operator's credentials work for at least another month. Returns the configuration file if it was
 * written.
 */
export async function renewOperatorCredentials(
  context: InstallContext,
  { storeCa, foreignCa, admin }: Administrator,
): Promise<string | undefined> {
  const { clusterId, configFile } = context;
  if (!admin || (await hasValidCredentials(context, storeCa, foreignCa))) return undefined;
  const issued = storeCa.client({ kind: 'operator' }, operatorLifetimeMs);
  return saveCredentials(configFile, { clusterId, endpoints: admin.endpoints, issued, caFile: foreignCa });
}

/** Checks whether the operator's certificate is fresh, its roots are current, and the store accepts it. */
async function hasValidCredentials(
  { connection, store, clusterId }: InstallContext,
  storeCa: StoreCa,
  foreignCa: string | undefined,
): Promise<boolean> {
  const { certFile, caFile } = connection;
  if (certFile === undefined || caFile === undefined) return false;
  const [cert, ca] = await Promise.all([readFile(certFile, 'utf8'), readFile(caFile, 'utf8')]);
  if (!storeCa.isFresh(cert) || (foreignCa === undefined && ca !== storeCa.roots())) return false;
  return store.get(keyOf(clusterId, 'cluster')).then(
    () => true,
    () => false,
  );
}
