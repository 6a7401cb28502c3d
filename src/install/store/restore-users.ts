// Saves and restores the users and permissions of a store, so that the same clients have access after an import or a
// copy.
// Guarantees: turns authentication on only if every member refuses clients without a certificate; otherwise all clients
// would be locked out.
import { asPhotonError } from '#model/core/errors.ts';
import type { SavedUsers } from '#plan/access/user-changes.ts';
import { StoreAccess } from '#store/etcd/access.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import type { StoreOptions } from '#store/options.ts';

/** Runs `act` on the store's users; 'denied' if the client may access all keys, but not the users. */
async function withAccess<T>(
  connection: StoreOptions,
  act: (access: StoreAccess) => Promise<T>,
): Promise<T | 'denied'> {
  // No call here depends on the cluster id.
  const access = new StoreAccess('', connection);
  try {
    return await act(access);
  } catch (thrown) {
    if (asPhotonError(thrown).code !== 'store_denied') throw thrown;
    return 'denied';
  } finally {
    access.close();
  }
}

/** Reads the users and permissions; undefined if authentication is off. */
export function saveUsers(connection: StoreOptions): Promise<SavedUsers | 'denied' | undefined> {
  return withAccess(connection, (access) => access.save());
}

/**
 * Restores the `saved` users, and turns authentication on if all members are among the endpoints and require client
 * certificates. Returns 'restored', 'denied' without the right to manage users, or 'open' if authentication should be
 * on but stays off. Returns undefined if no users were saved and nothing is to do.
 */
export function restoreUsers(
  connection: StoreOptions,
  saved: SavedUsers | undefined,
): Promise<'restored' | 'open' | 'denied' | undefined> {
  return withAccess(connection, async (access) => {
    if (!saved)
      return (await access.isOn()) || !(await allRequireCertificates(connection.endpoints)) ? undefined : 'open';
    await access.restore(saved);
    if (await access.isOn()) return 'restored';
    if (
      (await access.members()).count > connection.endpoints.length ||
      !(await allRequireCertificates(connection.endpoints))
    )
      return 'open';
    await access.turnOn();
    return 'restored';
  });
}

async function allRequireCertificates(endpoints: readonly string[]): Promise<boolean> {
  if (!endpoints.every((endpoint) => endpoint.startsWith('https:'))) return false;
  const answers = await Promise.all(endpoints.map((endpoint) => testHandshake(endpoint, {})));
  return answers.every(({ answer }) => answer === 'refused');
}
