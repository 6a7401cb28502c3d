// The secrets that a deployment makes of the variables and secret files of a stack.
// Guarantees: needs a controller only for a stack that has some. Never writes or deletes a secret that a user
// created.
import type { Conversion } from '#compose/convert.ts';
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import {
  deploymentSecretName,
  encodeVariables,
  isOfDeployment,
  secretCommand,
  type SecretContent,
  type SecretVersionId,
} from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Found, listKind, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { recordOfSecret } from '#ops/secrets/change.ts';
import { type Secrets, type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { type KeptData, keptData } from '#plan/access/kept-data.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { findUsers } from '#store/secrets/uses.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { entryKindOf, keyIdsOf, recordIn, recordsIn } from '#plan/core/entries.ts';

/** A value, and the version that it has or will get. */
export type PlannedSecret = SecretContent & SecretVersionId;

const hasVariables = ({ run }: Service): boolean => Object.keys(run?.env ?? {}).length > 0;

/**
 * Moves the environment variables of each service into a secret, and leaves their fingerprints in its record. Returns
 * the services, and these secrets with those of the compose files. Writes nothing. Throws `api_unreachable`,
 * `api_denied` and `too_large`.
 */
export async function protectValues(
  context: SecretsContext,
  stack: string,
  { secrets: converted, services }: Conversion,
): Promise<{ services: Service[]; secrets: PlannedSecret[] }> {
  if (converted.length === 0 && !services.some(hasVariables)) return { services, secrets: [] };
  return withController(context, stack, async (vault) => {
    const contents = converted.map(({ name, value }) => ({ scope: stack, name, value }));
    const versions = await vault.versionsOf(contents);
    const secrets = contents.map((content, at) => ({ ...content, version: versions[at] ?? '' }));
    const protect = async (service: Service): Promise<Service> => {
      const { env = {}, ...run } = service.run ?? {};
      if (!hasVariables(service)) return service;
      const content = { scope: stack, name: deploymentSecretName('env', service.name), value: encodeVariables(env) };
      const { variables, version } = await vault.fingerprintsOf(content);
      secrets.push({ ...content, version });
      return {
        ...service,
        run: { ...run, secrets: [{ name: content.name, version, variables }, ...(run.secrets ?? [])] },
      };
    };
    const protectedServices: Service[] = [];
    for (const service of services) protectedServices.push(await protect(service));
    return { services: protectedServices, secrets };
  });
}

/** Stores the secrets. No service gets a value before its record names the version. Throws as `protectValues`. */
export async function putSecrets(
  context: SecretsContext,
  stack: string,
  secrets: readonly PlannedSecret[],
): Promise<void> {
  if (secrets.length === 0) return;
  await withController(context, stack, async (vault) => {
    for (const secret of secrets) await vault.put(secret);
  });
}

/** Calls `use` with a controller's secrets. If none responds or allows it, the error says that nothing was changed. */
function withController<R>(context: SecretsContext, stack: string, use: (vault: Secrets) => Promise<R>): Promise<R> {
  return withSecrets(context, use).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError) || !['api_unreachable', 'api_denied'].includes(thrown.code)) throw thrown;
    throw new PhotonError(
      thrown.code,
      `could not have its variables and secrets encrypted by a controller: ${thrown.message}`,
      {
        where: `stack ${stack}`,
        next: advise`No service was changed. ${thrown.advice ?? (thrown.code === 'api_denied' ? 'Ask a deployer' : advise`See: ${commandFor('clusterStatus')}`)}`,
        cause: thrown,
      },
    );
  });
}

/** Returns the names of the stack's secrets. */
export async function secretNames(context: OpContext, stack: string): Promise<string[]> {
  return (await readRecords(context, 'secret', [stack])).map(({ name }) => name);
}

interface KeptDataOptions {
  /** The user has stated that the data on the stack's network volumes needs no passwords. */
  ignoresNetworkVolumes?: boolean;
}

/** Returns the data that deleted services of a stack leave. `services`: those that the caller deletes now. */
export async function readKeptData(
  context: OpContext,
  stack: string,
  services: readonly Found<'service'>[],
  { ignoresNetworkVolumes = false }: KeptDataOptions = {},
): Promise<KeptData> {
  const [all, volumes, stacks, deployments] = await Promise.all([
    listKind(context, 'service'),
    listKind(context, 'volume'),
    readRecords(context, 'stack'),
    ignoresNetworkVolumes ? [] : readRecords(context, 'deployment', [stack]),
  ]);
  const deleted = recordsIn(services);
  const existing = all
    .map((entry) => keyIdsOf(entry)[0] ?? '')
    .filter((candidate) => !deleted.some(({ name }) => name === candidate));
  const slots = volumes.map(
    (volume) => recordIn(volume) ?? { service: keyIdsOf(volume)[0] ?? '', slot: keyIdsOf(volume)[1] ?? '' },
  );
  const deployed = deployments.flatMap((deployment) => [...servicesIn(deployment.services).values()]);
  return keptData(stack, { deleted, deployed, existing, slots, stacks });
}

/** Deletes services and policies of a stack, and then those of its `secrets` that are unused. */
export async function* deleteWithSecrets(
  context: SecretsContext,
  stack: string,
  found: readonly (Found<'service'> | Found<'policy'>)[],
  secrets: readonly string[],
  options: KeptDataOptions = {},
): AsyncGenerator<MessageEvent, Written[]> {
  const records = await Promise.all(found.map((entry) => deleteFound(context, entry)));
  const services = found.filter((entry): entry is Found<'service'> => entryKindOf(entry) === 'service');
  return [...records, ...(yield* deleteUnused(context, stack, secrets, services, options))];
}

/**
 * Deletes those of the secrets that a deployment made, and that no service, instance, kept revision or data needs.
 * `services`: those that the caller has just deleted. A failure is only a warning.
 */
async function* deleteUnused(
  context: SecretsContext,
  scope: string,
  names: readonly string[],
  services: readonly Found<'service'>[],
  options: KeptDataOptions,
): AsyncGenerator<MessageEvent, Written[]> {
  const deploymentSecrets = names.filter(isOfDeployment);
  const consumers = await findUsers(context, scope, deploymentSecrets);
  const unused = deploymentSecrets.filter((name) => !consumers.some((user) => user.name === name));
  if (unused.length === 0) return [];
  const kept = await readKeptData(context, scope, services, options);
  if (kept.slots.length + kept.services.length + kept.networkVolumes.length > 0) {
    const message =
      'The passwords of the compose file stay with the data of deleted services; secret show prints them. To delete them:';
    yield { type: 'note', message };
    for (const name of unused)
      yield { type: 'note', ...messageFields(advise`  ${secretCommand('delete', { scope, name })}`) };
    return [];
  }
  const deleted: Written[] = [];
  try {
    await withSecrets(context, async (vault) => {
      for (const name of unused) {
        await vault.delete({ scope, name });
        deleted.push({ ...recordOfSecret(context, { scope, name }), action: 'deleted' });
      }
    });
  } catch (thrown) {
    yield {
      type: 'warning',
      message: `could not delete unused secrets: ${asPhotonError(thrown).message}. To delete them:`,
    };
    for (const name of unused.slice(deleted.length))
      yield { type: 'warning', ...messageFields(advise`  ${secretCommand('delete', { scope, name })}`) };
  }
  return deleted;
}
