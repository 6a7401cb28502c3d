// Writes the versions of secrets into services, and checks that they exist. Needs no controller.
import { PhotonError } from '#model/core/errors.ts';
import type { Secret, Service, ServiceRevision } from '#model/core/generated.ts';
import { nextStep } from '#model/explain/advice.ts';
import { explainReason } from '#model/explain/reasons.ts';
import { isOfDeployment, type SecretId, secretKey, secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';
import { routeSecretsOf, secretsOf } from '#plan/secrets/consumers.ts';
import { secretMissing, withVersions } from '#plan/secrets/versions.ts';

/** The versions of a secret, the current one first; empty if it does not exist. */
export type VersionsOf = (id: SecretId) => string[];

/** Reads the secrets that these services can use. */
export async function readSecretsOf(context: OpContext, services: readonly Service[]): Promise<Secret[]> {
  const scopes = new Set(
    services.flatMap((service) => [...secretsOf(service), ...routeSecretsOf(service)]).map(({ scope }) => scope),
  );
  return (await Promise.all([...scopes].map((scope) => readRecords(context, 'secret', [scope])))).flat();
}

/** Reads the versions of the secrets that these services can use. */
export async function readVersions(context: OpContext, services: readonly Service[]): Promise<VersionsOf> {
  return versionsIn(await readSecretsOf(context, services), []);
}

/** Returns the versions of secrets. `supplied`: versions that count as current, because the operation stores them. */
export function versionsIn(stored: readonly Secret[], supplied: readonly SecretVersionId[]): VersionsOf {
  const all = [
    ...supplied,
    ...stored.flatMap(({ versions, ...id }) => versions.map(({ version }) => ({ ...id, version }))),
  ];
  const byKey = Map.groupBy(all, secretKey);
  return (id) => (byKey.get(secretKey(id)) ?? []).map(({ version }) => version);
}

/** Returns the service with the current version of each secret for which it names none. Throws as `checkVersions`. */
export function pinVersions(service: Service, versionsOf: VersionsOf): Service {
  const pinned = withVersions(service, (used) => used.version ?? versionsOf(used)[0]);
  checkVersions(pinned, versionsOf);
  return pinned;
}

/** Returns a note for each version that the service names although its secret has a newer one. */
export function outdatedVersions(service: Service, versionsOf: VersionsOf): string[] {
  return secretsOf(service).flatMap(({ version, ...id }, at) => {
    const [current] = versionsOf(id);
    if (version === undefined || version === current || isOfDeployment(id.name)) return [];
    return `$.run.secrets[${at}].version: ${version} is a previous version of ${secretTitle(id)}; to use the current one, omit the field`;
  });
}

/**
 * Throws `invalid_argument` if a secret of the service, or its version, does not exist. `restored`: the revision of a
 * rollback.
 */
export function checkVersions(service: Service, versionsOf: VersionsOf, restored?: ServiceRevision): void {
  const routeSecrets = routeSecretsOf(service).map((id) => ({ ...id, version: versionsOf(id)[0] }));
  const [missing] = [...secretsOf(service), ...routeSecrets].flatMap(
    (used) => secretMissing(used, versionsOf(used), service) ?? [],
  );
  if (!missing) return;
  const where = `service/${service.name}`;
  const problem = `${explainReason(missing).message}; nothing was written`;
  // A new secret of that name would have another version.
  if (restored && missing.details.version !== undefined)
    throw new PhotonError('invalid_argument', `could not roll back to revision ${restored.number}: it ${problem}`, {
      where,
      next: 'Apply the manifest or deploy the compose files of that revision instead',
    });
  throw new PhotonError('invalid_argument', problem, { where, next: nextStep(missing.code, {}, missing.details) });
}
