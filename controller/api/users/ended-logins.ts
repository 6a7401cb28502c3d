// Deletes the sessions, links, invitations and VPN devices that a change of a record has ended, whichever client wrote
// it.
// Guarantees: if that change is undone later, they do not work again. A deletion that fails is retried.
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import type { Credentials } from '#store/access/credentials.ts';
import { deleteEndedDevices } from '#store/access/devices.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';

type Options = ClusterPorts & { audit: AuditChain; credentials: Credentials };

const retryMs = 5000;

/** Begins to watch the records on which logins and devices depend. The caller must call `close`. */
export function deleteEndedLogins(options: Options): Pick<Mirror, 'close'> {
  const { clock, clusterId, credentials, log, store } = options;
  const prefixes = (['user', 'revoked-certificate', 'peer'] as const).map((kind) => prefixOf(clusterId, kind));
  const mirror = openMirror(store, [keyOf(clusterId, 'oidc'), ...prefixes], options);

  let changes = 0;
  let retry: Timer | undefined;
  let isClosed = false;
  const retryLater = (err: unknown): void => {
    log.warn({ err }, 'could not delete ended logins or devices; retrying');
    retry?.cancel();
    if (!isClosed) retry = clock.after(retryMs, onChange);
  };
  const deleteUntilCurrent = async (): Promise<void> => {
    for (let handled = 0; handled < changes;) {
      handled = changes;
      await credentials.deleteEnded().catch(retryLater);
      await deleteEndedDevices(options, 'controller').catch(retryLater);
    }
    changes = 0;
  };
  const onChange = (): void => {
    changes++;
    if (changes === 1) void deleteUntilCurrent();
  };
  mirror.onChange(onChange);

  return {
    close() {
      isClosed = true;
      retry?.cancel();
      mirror.close();
    },
  };
}
