// Stores values of secrets, and writes their versions into the services that use them.
// Guarantees: checks all services and their grants before it stores a value. The same call again completes an
// interrupted one.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import {
  isOfDeployment,
  type SecretContent,
  type SecretId,
  secretKey,
  secretName,
  secretTitle,
  type SecretVersionId,
} from '#model/secrets/secrets.ts';
import { type Change, type PlannedChange, grantSubject, isService } from '#ops/write/change.ts';
import { type Manifest, manifestOf } from '#ops/write/manifest.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { OpContext } from '#ops/core/context.ts';
import { confirmedGrants } from '#ops/write/grants.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { differences } from '#ops/store/differences.ts';
import { nameOf } from '#ops/store/kinds.ts';
import { readEntries, readRecord } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import type { Secrets } from '#ops/core/secret-values.ts';
import { checkRouteCertificate } from './route-certificates.ts';

/** What `writeSecrets` writes. */
export interface SecretsPlan {
  values: (SecretContent & SecretVersionId & { current: string | undefined })[];
  /** The manifests, then the other services that use the secrets. */
  changes: Change[];
}

/**
 * Plans new values of secrets: their versions, the changes of `manifests`, and the updates of all other services that
 * use them. Writes nothing. Throws `invalid_argument` for a secret of a deployment or an unusable certificate of a
 * route, and as `planChanges` and `Secrets`.
 */
export async function planSecrets(
  context: OpContext,
  secrets: Secrets,
  contents: readonly SecretContent[],
  manifests: readonly Manifest[] = [],
): Promise<SecretsPlan> {
  const reserved = contents.find(({ name }) => isOfDeployment(name));
  if (reserved)
    throw new PhotonError(
      'invalid_argument',
      'only stack deploy writes secrets whose names start with "compose."; nothing was written',
      {
        where: secretTitle(reserved),
        next: 'Change the compose files and deploy them, or choose another name',
      },
    );
  const versions = await secrets.versionsOf(contents);
  const values = await Promise.all(
    contents.map(async (content, at) => ({
      ...content,
      version: versions[at] ?? '',
      current: await currentVersion(context, content),
    })),
  );
  const supplied = values.map(({ name, scope, version }) => ({ scope, name, version }));
  const newVersions = new Map(supplied.map((secret) => [secretKey(secret), secret.version]));
  const stored = await readEntries(context, 'service');
  const consumers = stored.flatMap(({ key, modRevision: readAt, record: service }): Manifest[] => {
    if (isOneOff(service) || manifests.some((manifest) => manifest.key === key)) return [];
    if (!secretsOf(service).some((used) => newVersions.has(secretKey(used)))) return [];
    const updated = withVersions(service, (used) => newVersions.get(secretKey(used)));
    return [{ ...manifestOf(context, updated, nameOf('service', [service.name])), readAt, isUnreviewed: true }];
  });
  const documentChanges = await planChanges(context, manifests, { supplied });
  const services = [
    ...stored.flatMap(({ key, record }) => (manifests.some((manifest) => manifest.key === key) ? [] : record)),
    ...documentChanges.filter(isService).map(({ record }) => record as Service),
  ];
  for (const value of values)
    if (value.version !== value.current) checkRouteCertificate(value, services, context.clock.now());

  const consumerChanges = await planChanges(context, consumers, { supplied, whole: true });
  return { values, changes: [...documentChanges, ...consumerChanges] };
}

async function currentVersion(context: OpContext, { name, scope }: SecretId): Promise<string | undefined> {
  return (await readRecord(context, 'secret', [scope, name]))?.versions[0]?.version;
}

/** Returns a secret as the results of operations name it. */
export function recordOfSecret({ clusterId }: OpContext, id: SecretId): Pick<Written, 'kind' | 'id' | 'key'> {
  return { kind: 'secret', id: secretName(id), key: keyOf(clusterId, 'secret', id.scope, id.name) };
}

/** Previews the changes as `previewChanges` does, with the secrets first. */
export async function previewSecrets(
  context: OpContext,
  { changes, values }: SecretsPlan,
  consent: Consent,
): Promise<Preview> {
  const preview = await previewChanges(context, changes.filter(needsWrite), consent);
  const secrets = values.map(({ current, version, ...id }): PlannedChange => {
    const action = current === undefined ? 'create' : current === version ? 'unchanged' : 'update';
    return {
      ...recordOfSecret(context, id),
      action,
      differences: differences(current ? { version: current } : {}, { version }),
    };
  });
  return { ...preview, changes: [...secrets, ...preview.changes] };
}

/**
 * Checks the grants, stores the secrets of a plan, and then writes its other records. Returns the results in that
 * order. With `isNew`, an existing secret is an error. Throws as `confirmedGrants` and `Secrets.put`.
 */
export async function writeSecrets(
  context: OpContext,
  secrets: Secrets,
  { changes, values }: SecretsPlan,
  { isNew, ...consent }: Consent & { isNew?: boolean },
): Promise<Written[]> {
  const grants = await confirmedGrants(context, changes.filter(needsWrite).map(grantSubject), consent);
  const stored: Written[] = [];
  for (const value of values) {
    const { changed } = await secrets.put(value, isNew);
    stored.push({
      ...recordOfSecret(context, value),
      action: value.current === undefined ? 'created' : changed ? 'updated' : 'unchanged',
    });
  }
  return [...stored, ...(await writeChanges(context, changes, consent, grants))];
}

/**
 * Checks whether a change takes part in the write and its check of grants. An unchanged service that the user did not
 * supply is left out: it may lack its grant for an unrelated reason.
 */
const needsWrite = ({ manifest, verdict }: Change): boolean => verdict !== 'unchanged' || !manifest.isUnreviewed;
