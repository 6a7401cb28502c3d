// Creates, changes, lists, reads and deletes secrets. Values are in base64.
// Each operation throws `invalid_argument` for an invalid name; those that need a controller also throw as `Secrets`.
import { advise, commandFor } from '#model/core/advice.ts';
import { replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Secret, Service } from '#model/core/generated.ts';
import {
  isReplacedInPlace,
  isServiceSecret,
  parseSecretId,
  secretCommand,
  type SecretId,
  secretKey,
  type SecretName,
  secretTitle,
  stackOfScope,
} from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { hasSecret, readValid } from '#ops/store/change.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { routeSecretsOf, secretsOf } from '#plan/secrets/consumers.ts';
import { findUsers } from '#store/secrets/uses.ts';
import { planSecrets, recordOfSecret, writeSecrets } from './change.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';

/** The input of `setSecret`. */
export interface SetInput extends SecretName, Consent {
  value: string;
  /** Throws `already_exists` instead of changing a secret. */
  isNew?: boolean;
}

/** What a new version does to a service. `later`: only new instances get it. */
export type Effect = 'restart' | 'paused' | 'signal' | 'file' | 'later';

/**
 * Makes `value`, which is in base64, the current version, also in the services that use the secret. Returns the secret,
 * then them.
 * Throws `GrantNeeded`.
 * @role deployer for stacks, changes, secret
 */
export async function setSecret(context: SecretsContext, input: SetInput): Promise<(Written & { effect?: Effect })[]> {
  const id = parseSecretId(input);
  await checkExists(context);
  if (input.isNew && (await hasSecret(context, id)))
    throw new PhotonError('already_exists', 'exists already', {
      where: secretTitle(id),
      next: advise`To change it: ${secretCommand('set', id)}`,
    });
  return withSecrets(context, async (secrets) => {
    const plan = await planSecrets(context, secrets, [{ ...id, value: Buffer.from(input.value, 'base64') }]);
    const effects = new Map(
      plan.changes.map(({ manifest, record }) => [manifest.key, effectOn(record as Service, id)]),
    );
    return (await writeSecrets(context, secrets, plan, input)).map((secret) => {
      const effect = secret.action === 'updated' ? effects.get(secret.key) : undefined;
      return { ...secret, ...(effect && { effect }) };
    });
  });
}

/** Returns how a new version of a secret reaches a service: by a restart, a signal or its file, or only later. */
function effectOn(service: Service, { name }: SecretId): Effect {
  const uses = service.run?.secrets?.filter((use) => use.name === name) ?? [];
  const hasOnChange = (mode: string): boolean => uses.some(({ on_change: onChange = 'restart' }) => onChange === mode);
  if (replicasOf(service) === 0 && service.kind !== 'job' && service.mode !== 'global') return 'later';
  if (hasOnChange('restart'))
    return service.kind === 'job' ? 'later' : updateSettingsOf(service).paused ? 'paused' : 'restart';
  if (hasOnChange('signal')) return 'signal';
  return uses.some(isReplacedInPlace) ? 'file' : 'later';
}

/** A version of a secret, and the services that request it. */
export interface ListedVersion extends Readonly<Secret['versions'][number]> {
  services: string[];
}

/** A secret with its current version, and the services that use any. */
export interface ListedSecret extends ListedVersion {
  name: string;
  stack?: string;
}

/** Reads the services, and returns a lookup of those that use a secret, or one version of it. */
async function readUses(context: OpContext): Promise<(id: SecretId, version?: string) => string[]> {
  const services = await readRecords(context, 'service');
  const uses = Map.groupBy(
    services.flatMap((service) =>
      [...secretsOf(service), ...routeSecretsOf(service).map((id) => ({ ...id, version: undefined }))].map((used) => ({
        ...used,
        service: service.name,
      })),
    ),
    secretKey,
  );
  return (id, version) => {
    const found = (uses.get(secretKey(id)) ?? []).filter((use) => version === undefined || use.version === version);
    return [...new Set(found.map(({ service }) => service))];
  };
}

/**
 * Returns the secrets that services can use; with `stack`, only its own. Needs no controller.
 * @role viewer for stacks
 */
export async function listSecrets(
  context: OpContext,
  { stack: only }: Pick<SecretName, 'stack'>,
): Promise<ListedSecret[]> {
  await checkExists(context);
  const [found, servicesOf] = await Promise.all([readRecords(context, 'secret'), readUses(context)]);
  return found.flatMap((secret) => {
    const [current] = secret.versions;
    if (!current || !isServiceSecret(secret) || (only !== undefined && secret.scope !== only)) return [];
    const stack = stackOfScope(secret.scope);
    return { name: secret.name, ...(stack !== undefined && { stack }), ...current, services: servicesOf(secret) };
  });
}

/**
 * Returns the kept versions of a secret, the current one first. Needs no controller. Throws `not_found`.
 * @role viewer for stacks
 */
export async function secretHistory(context: OpContext, input: SecretName): Promise<ListedVersion[]> {
  const id = parseSecretId(input);
  if (!(await hasSecret(context, id)))
    throw new PhotonError('not_found', 'does not exist', {
      where: secretTitle(id),
      next: advise`List the secrets: ${commandFor('listSecrets')}`,
    });
  const [{ record }, servicesOf] = await Promise.all([
    readValid(context, 'secret', [id.scope, id.name]),
    readUses(context),
  ]);
  return record.versions.map((version) => ({ ...version, services: servicesOf(id, version.version) }));
}

/**
 * Returns a value of a secret in base64, by default the current one. The read is audited.
 * @role deployer for stacks, secret
 */
export async function showSecret(
  context: SecretsContext,
  input: SecretName & { version?: string | undefined },
): Promise<{ version: string; value: string }> {
  const id = parseSecretId(input);
  const { value, version } = await withSecrets(context, (secrets) => secrets.read(id, input.version));
  return { version, value: value.toString('base64') };
}

/**
 * Deletes all versions of a secret, with a note for each service that loses a rollback. Throws `conflict` if the secret
 * is in use.
 * @role deployer for stacks, changes
 */
export async function deleteSecret(context: SecretsContext, input: SecretName): Promise<Written[]> {
  const id = parseSecretId(input);
  const revisions = (await findUsers(context, id.scope, [id.name])).filter(({ kind }) => kind === 'revision');
  await withSecrets(context, (secrets) => secrets.delete(id));
  const notes = [
    ...new Set(
      revisions.map(({ service }) => `service/${service} can no longer be rolled back to the revisions that use it`),
    ),
  ];
  return [{ ...recordOfSecret(context, id), action: 'deleted', ...(notes.length > 0 && { notes }) }];
}

/** Returns the key to which the values of manifests are encrypted. @role viewer for stacks */
export async function readPublicKey(context: SecretsContext): Promise<{ public_key: string }> {
  return { public_key: await withSecrets(context, (secrets) => secrets.publicKey()) };
}
