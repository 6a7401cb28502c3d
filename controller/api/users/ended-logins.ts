// Deletes the sessions, links and invitations that a change of a record has ended, whichever client wrote it.
// Guarantees: if that change is undone later, they do not work again.
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { Credentials } from '#store/access/credentials.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

/** Begins to watch the records on which logins depend. The caller must call `close`. */
export function deleteEndedLogins(options: ClusterPorts & { credentials: Credentials }): Pick<Mirror, 'close'> {
  const { clusterId, credentials, log, store } = options;
  const sources = [keyOf(clusterId, 'oidc'), prefixOf(clusterId, 'user'), prefixOf(clusterId, 'revoked-certificate')];
  const mirror = openMirror(store, sources, options);

  let changes = 0;
  const deleteUntilCurrent = async (): Promise<void> => {
    for (let handled = 0; handled < changes;) {
      handled = changes;
      await credentials.deleteEnded().catch((err: unknown) => log.warn({ err }, 'could not delete ended logins'));
    }
    changes = 0;
  };
  mirror.onChange(() => {
    changes++;
    if (changes === 1) void deleteUntilCurrent();
  });
  return mirror;
}
