// Writes and deletes the services and policies of a deployment, or of its rollback.
// Guarantees: writes no grant that an operator has not confirmed. Can be repeated: it writes only what differs.
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Deployment, MTLSPolicy, Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { ensureRun } from '#ops/jobs/runs.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { checkClaims, checkQuotas } from '#ops/write/admission.ts';
import { type Change, grantSubject } from '#ops/write/change.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { planGrants } from '#ops/write/grants.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import { requestedRevision, withPromotion } from '#plan/apps/rollouts/requested-revision.ts';
import { inDependencyOrder } from '#plan/apps/services/dependencies.ts';
import { keyIdsOf } from '#plan/core/entries.ts';
import { servicesOf } from '#plan/stacks/deployment-plan.ts';
import { termsDigest } from '#plan/stacks/deployment-records.ts';
import { sameService } from '#plan/stacks/drift.ts';
import { readStack } from './records.ts';
import { deleteWithSecrets } from './secrets.ts';

/** The input of `writeRecords`. */
interface Writes {
  services: readonly Service[];
  policies: readonly MTLSPolicy[];
  /** These must run, whether they change or not. */
  jobs: readonly Service[];
  /** `grants`: by service, the `termsDigest` of what may be granted. */
  consent: { grants: Readonly<Record<string, string>>; laterRevisions?: boolean };
  /** The services that are deleted later, and so do not count for a quota. */
  leaving?: readonly string[];
}

/**
 * Writes the policies and jobs, then the other services in dependency order, and starts the jobs in between: after
 * their dependencies have changed, and before the services that wait for them do. So neither runs against an old
 * revision. Throws `GrantNeeded`, and the first error of a write.
 */
export async function writeRecords(context: OpContext, writes: Writes): Promise<void> {
  const { consent, jobs, leaving = [], policies, services } = writes;
  const manifests = [...policies, ...services].map((record) => manifestOf(context, record, 'the deployment'));
  const changes = await planChanges(context, manifests, { whole: true });

  // With `hasUntrustedInput`, no record counts as an operator's own, so each new grant is a request.
  const options = { hasUntrustedInput: true, laterRevisions: consent.laterRevisions === true, deleted: leaving };
  const { changes: grants, mayGrant, requests } = await planGrants(context, changes.map(grantSubject), options);
  const unconfirmed = requests.filter((request) => ownField(consent.grants, request.service) !== termsDigest(request));
  if (!mayGrant || unconfirmed.length > 0) throw new GrantNeeded(mayGrant ? unconfirmed : requests, mayGrant);

  const confirmed = requests.map(({ id }) => id);
  const write = async (part: readonly Change[]): Promise<void> =>
    checkWritten(await writeChanges(context, part, { ...options, confirmed }, grants));
  const isApp = ({ manifest, record }: Change): boolean =>
    manifest.kind === 'service' && (record as Service).kind !== 'job';
  await write(changes.filter((change) => !isApp(change)));

  const apps = changes.filter(isApp);
  for (const stage of inDependencyOrder(
    [...jobs, ...apps.map(({ record }) => record as Service)],
    (service) => service,
  )) {
    for (const job of stage.filter(({ kind }) => kind === 'job')) await ensureRun(context, job);
    await write(apps.filter(({ record }) => stage.includes(record as Service)));
  }
}

/**
 * Checks the claims and quotas of a deployment's services, and returns them by name as they would be written, with the
 * mark of their author. Writes nothing, and throws as `checkClaims` and `checkQuotas`.
 */
export async function checkServices(
  context: OpContext,
  { dropped = [], replaced = [] }: Deployment,
  services: ReadonlyMap<string, Service>,
): Promise<Map<string, Service>> {
  const manifests = [...services.values()].map((service) => manifestOf(context, service, 'the deployment'));
  const changes = await planChanges(context, manifests, { whole: true });

  const subjects = changes.filter(({ verdict }) => verdict !== 'unchanged').map(grantSubject);
  await checkClaims(context, subjects);
  await checkQuotas(context, subjects, [...replaced, ...dropped]);
  return new Map(servicesOf(changes).map((service) => [service.name, service]));
}

/** Deletes these services and policies of a stack, and those of the secrets that nothing needs. Throws at an error. */
export async function deleteRecordsOf(
  context: SecretsContext,
  stack: string,
  {
    policies = [],
    secrets = [],
    services = [],
  }: Partial<Record<'policies' | 'secrets' | 'services', string[] | undefined>>,
): Promise<void> {
  if (services.length + policies.length + secrets.length === 0) return;

  const stored = await follow(readStack(context, stack), () => undefined);
  const found = [
    ...stored.services.filter((service) => services.includes(keyIdsOf(service)[0] ?? '')),
    ...stored.policies.filter((policy) => policies.includes(keyIdsOf(policy)[0] ?? '')),
  ];
  checkWritten(await follow(deleteWithSecrets(context, stack, found, secrets), () => undefined));
}

function checkWritten(records: readonly Written[]): void {
  for (const { error, id, kind } of records)
    if (error) throw new PhotonError(error.code, error.message, { where: `${kind}/${id}` });
}

/**
 * Returns a service as a rollback writes it: not paused, and with its canaries promoted, so that its rollout needs no
 * user. A job, a new service and an unchanged one stay as they are.
 */
export async function withoutHolds(
  context: OpContext,
  service: Service,
  stored: Service | undefined,
): Promise<Service> {
  if (service.kind === 'job' || !stored || sameService(service, stored)) return service;

  const { canary, paused } = updateSettingsOf(service);
  const resumed = paused ? { ...service, update: { ...service.update, paused: false } } : service;
  if (canary === 0) return resumed;

  const revisions = await readRecords(context, 'revision', [service.name]);
  return withPromotion(resumed, requestedRevision(service, revisions) ?? '', revisions);
}
