// Ends a wait at once if a registry requires a login: only a person can change that.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { chooseLogin } from '#plan/secrets/logins.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';

/** Returns the prefix that `missingLogin` reads besides the service and its status. */
export const loginPrefix = (clusterId: string): string => prefixOf(clusterId, 'secret');

/** Returns the failure of a service whose status waits for a login; undefined if it does not. */
export function missingLogin(clusterId: string, mirror: Mirror, name: string): Progress | undefined {
  const read = (kind: 'service' | 'service-status' | 'secret', ...ids: string[]) => {
    const kv = mirror.get(keyOf(clusterId, kind, ...ids));
    const parsed = kv && parseEntry(clusterId, kv);
    return parsed?.ok ? parsed : undefined;
  };
  const status = read('service-status', name);
  if (status?.kind !== 'service-status') return undefined;
  const blocked = status.entry.record.blocked.find(({ reason }) => reason === 'login_needed');
  const service = blocked && read('service', name);
  // The status may be older than the service or the login.
  if (!blocked || service?.kind !== 'service' || service.entry.modRevision !== status.entry.record.observed_mod_revision) return undefined;
  const { run, stack } = service.entry.record;
  const { secret } = chooseLogin(registryHostOf(run?.image ?? ''), stack, (id) => {
    const found = read('secret', id.scope, id.name);
    return found?.kind === 'secret' ? found.entry.record.versions[0]?.version : undefined;
  });
  const { details, message, reason } = blocked;
  if (secret?.version !== details?.['version']) return undefined;
  return { state: 'failed', text: `${reason}: ${message}`, advice: adviceOn(reason, {}, details) };
}
