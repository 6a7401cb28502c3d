// Ends a wait at once if a registry requires a login: only a person can change that.
import { prefixOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { chooseLogin } from '#plan/secrets/registry-logins.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import type { SecretId } from '#model/secrets/secrets.ts';

/** Returns the prefix that `missingLogin` reads besides the service and its status. */
export const loginPrefix = (clusterId: string): string => prefixOf(clusterId, 'secret');

/** Returns the failure of a service whose status waits for a login; undefined if it does not. */
export function missingLogin(clusterId: string, mirror: Mirror, name: string): Progress | undefined {
  const status = mirroredEntry(clusterId, mirror, 'service-status', name)?.record;
  const blocked = status?.blocked.find(({ reason }) => reason === 'login_needed');
  const service = blocked && mirroredEntry(clusterId, mirror, 'service', name);
  // The status may be older than the service or the login.
  if (!blocked || !service || service.modRevision !== status?.observed_mod_revision) return undefined;
  const { run, stack } = service.record;
  const currentVersion = (id: SecretId) => mirroredEntry(clusterId, mirror, 'secret', id.scope, id.name)?.record.versions[0]?.version;
  const { secret } = chooseLogin(registryHostOf(run?.image ?? ''), stack, currentVersion);
  const { details, message, reason } = blocked;
  if (secret?.version !== details?.['version']) return undefined;
  return { state: 'failed', text: `${reason}: ${message}`, advice: adviceOn(reason, {}, details) };
}
