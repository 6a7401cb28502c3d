// Plans the grants that go with changes of services, registered instances and runs of jobs.
// Guarantees: a grant is written in the transaction of the change that needs it, and has exactly the terms that the
// operator confirmed.
import { type Advice, advise, commandLine, commandName } from '#model/core/advice.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import type { SecretVersionId } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { describeProblem } from '#model/core/problem.ts';
import { checkBuilds, checkClaims, checkQuotas, checkServers } from './admission.ts';
import { changeOf, commitActs } from '#ops/store/audited-commit.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import {
  gapAfter,
  grantAfter,
  grantVerdict,
  requestedWorkload,
  type ServiceChange,
  termsAfter,
} from '#plan/apps/services/grant-changes.ts';
import { type GrantGap, requestGap, type Workload, workloadOfService } from '#plan/grants/grants.ts';
import { type AccessRequest, accessRequestOf } from '#plan/grants/request.ts';
import { authorRefusal, beyondCeiling } from '#plan/grants/node-policy.ts';
import { withAuthor } from '#plan/grants/authors.ts';
import { isDeployer } from '#plan/access/principal.ts';
import { findAuthorConflict } from '#plan/placement/authors.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { Outcome, Write } from '#store/commit.ts';
import { GrantRecords, type Pending, serviceOf } from './grant-records.ts';
import { type Consent, GrantNeeded } from './grant-requests.ts';
import { isIndirect, nameAccessOf, reservedBy } from '#plan/grants/reserved.ts';
import { sameJson } from '#model/core/json.ts';
import { isConsentImplied } from '#plan/apps/services/grant-changes.ts';
import { recordsIn, modRevisionOf, recordIn } from '#plan/core/entries.ts';

/** A record of an operation, changed or not. */
export interface Subject extends Pending {
  /** The stored record; undefined if it is absent or invalid. */
  before: AnyRecord | undefined;
  /** As in `Manifest`. */
  supplied?: readonly SecretVersionId[];
  isUnreviewed?: boolean;
  deployerInput?: string | Advice | undefined;
}

/** The write of a grant. */
export interface GrantChange {
  service: string;
  /** Key of the record in whose transaction it is written. */
  with: string;
  write: Write;
  before: Grant | undefined;
  /** Undefined if it is deleted. */
  after: Grant | undefined;
}

/** `changes` assumes that an operator confirms all `requests`. */
export interface GrantPlan {
  changes: GrantChange[];
  requests: AccessRequest[];
  /** False if there are requests, and this user can't confirm them. */
  mayGrant: boolean;
}

/**
 * `hasUntrustedInput`, and by service `chosenPorts`: as in `ServiceChange`.
 * `deleted`: the services that the same operation deletes.
 * `hasDocuments`: the subjects are the user's own documents, except those with `isUnreviewed`.
 */
export type GrantOptions = Consent & {
  hasUntrustedInput?: boolean;
  chosenPorts?: ReadonlyMap<string, readonly number[]> | undefined;
  deleted?: readonly string[];
  hasDocuments?: boolean;
};

/**
 * Plans the writes of grants that changed records need, and the requests that an operator must confirm for them. Writes
 * nothing. Throws as `checkServers` and `checkQuotas`, and `invalid_argument` if every node refuses a service, or if a
 * Grant among the subjects does not cover its service.
 */
export async function planGrants(
  context: OpContext,
  subjects: readonly Subject[],
  options: GrantOptions,
): Promise<GrantPlan> {
  await compute(context, () => checkBuilds(subjects));
  await checkServers(context, subjects);
  await checkQuotas(context, subjects, options.deleted);
  const records = new GrantRecords(context, subjects, options.laterRevisions);
  await checkAuthors(context, records, subjects);
  const plan: GrantPlan = { changes: [], requests: [], mayGrant: true };
  for (const [name, serviceSubjects] of Map.groupBy(subjects, serviceOf)) {
    await context.giveWay?.();
    const found = name === undefined ? undefined : await changeOfService(records, name, serviceSubjects, options);
    if (!found) continue;
    const { change, carrier: carrierKey } = found;
    await checkPolicies(records, change);
    if (serviceSubjects.some(({ kind }) => kind === 'grant')) {
      await checkDocument(records, change, serviceSubjects);
      continue;
    }
    const verdict = grantVerdict(change);
    if (verdict === 'keep') continue;
    const mayGrant = await records.mayGrant();
    // A user who cannot write grants skips a renewal, as long as the present grant covers the change.
    if (!mayGrant && verdict === 'renew' && !gapAfter(change)) continue;
    if (!mayGrant) plan.mayGrant = false;
    const isUnreviewed = serviceSubjects.some((subject) => subject.isUnreviewed);
    const isUsersOwnDocument =
      options.hasDocuments === true && !isUnreviewed && serviceSubjects.some(({ kind }) => kind === 'service');
    const needsConfirmation =
      verdict === 'ask' &&
      !(isUsersOwnDocument && isConsentImplied(change, (await records.valid('cluster'))[0]?.environment));
    const supplied = serviceSubjects.flatMap((subject) => subject.supplied ?? []);
    if (!mayGrant || needsConfirmation)
      plan.requests.push({
        ...accessRequestOf(termsAfter(change), change, supplied),
        ...(isUnreviewed && { is_stored: true }),
      });
    plan.changes.push({ ...(await grantChangeOf(context, records, change)), with: carrierKey });
  }
  const hasGrants = plan.changes.length > 0 || subjects.some(({ kind }) => kind === 'grant');
  if (hasGrants && plan.mayGrant) await refuseReservingUsedResources(records, subjects, options.deleted ?? []);
  return plan;
}

/**
 * Throws if the planned grants would reserve a volume, alias or join that a service outside this operation uses, and so
 * stop it. That service gets no grant automatically, because a deployer may have written it.
 */
async function refuseReservingUsedResources(
  records: GrantRecords,
  subjects: readonly Subject[],
  deleted: readonly string[],
): Promise<void> {
  // The same listing as for `after`: another operator may write a grant between two.
  const stored = recordsIn(await records.stored('grant'));
  const before = { grants: stored, reserved: reservedBy(stored) };
  const after = { grants: await records.grants(), reserved: await records.reserved() };
  if (sameJson(before, after)) return;
  const written = new Set(subjects.map((subject) => `${subject.kind}/${serviceOf(subject)}`));
  const otherServices = (await records.valid('service')).filter(
    ({ name }) => !written.has(`service/${name}`) && !deleted.includes(name),
  );
  const conflicts = otherServices.flatMap((service) => {
    const { name } = service;
    const workloadIn = ({ reserved }: typeof before): Workload =>
      requestedWorkload(service, { reserved, registered: [], revisions: [] });
    const grantIn = ({ grants }: typeof before): Grant | undefined => grants.find((grant) => grant.service === name);
    const [gapBefore, newGap] = [before, after].map((state) => requestGap(grantIn(state), service, workloadIn(state)));
    // A gap is access that the service's grant does not cover. Only a gap that this operation causes counts.
    if (gapBefore || !newGap) return [];
    if (written.has(`grant/${name}`)) throw uncoveredError(name, newGap, workloadIn(after));
    return `service/${name} uses ${escapeInvisible(newGap.access.filter(isIndirect).join(', '))}`;
  });
  if (conflicts.length === 0) return;
  throw new PhotonError(
    'invalid_argument',
    `a grant would reserve what other services use: ${conflicts.join('; ')}; nothing was written`,
    {
      next: advise`Apply them in the same file, or name them all in ${commandName('addGrant')}; or remove the volume, alias or join from them`,
    },
  );
}

/** Plans the grants after `checkClaims`, and throws `GrantNeeded` unless an operator has confirmed every request. */
export async function confirmedGrants(
  context: OpContext,
  subjects: readonly Subject[],
  options: GrantOptions,
): Promise<GrantChange[]> {
  await checkClaims(context, subjects);
  const { changes, mayGrant, requests } = await planGrants(context, subjects, options);
  if (!mayGrant || requests.some(({ id }) => !options.confirmed?.includes(id)))
    throw new GrantNeeded(requests, mayGrant);
  return changes;
}

/**
 * Gathers the facts that decide a service's grant, from the records that this operation writes for the service.
 * `carrier` is the key of the record in whose transaction the grant is written. Returns undefined if these records do
 * not affect the grant, as for a service without host access.
 */
async function changeOfService(
  records: GrantRecords,
  name: string,
  subjects: readonly Subject[],
  { chosenPorts, hasUntrustedInput = false, laterRevisions = false }: GrantOptions,
): Promise<{ change: ServiceChange; carrier: string } | undefined> {
  const serviceSubject = subjects.find(({ kind }) => kind === 'service');
  const instanceOrNewRun = subjects.find(({ before, kind }) => kind === 'instance' || (kind === 'job-run' && !before));
  const carrier = serviceSubject ?? instanceOrNewRun;
  if (!carrier) return undefined;
  const after = (serviceSubject?.record as Service | undefined) ?? (await records.valid('service', name))[0];
  if (!after || (carrier.kind === 'instance' && after.run)) return undefined;
  const before = serviceSubject ? (serviceSubject.before as Service | undefined) : after;
  const reserved = await records.reserved();
  if (
    after.run &&
    [after, before].every((service) => !service || workloadOfService(service, reserved).access.length === 0)
  )
    return undefined;
  const { registered } = await records.requested(after);
  if (!after.run && !before?.run && registered.length === 0 && nameAccessOf(after, reserved).length === 0)
    return undefined;
  const [grants, revisions] = await Promise.all([records.grants(), records.valid('revision', name)]);
  const grant = grants.find(({ service }) => service === name);
  const othersSecrets = await records.othersSecrets(after, before, serviceSubject?.supplied ?? []);
  const input = { hasUntrustedInput, chosenPorts: chosenPorts?.get(name) ?? [], laterRevisions, othersSecrets };
  return {
    change: { grant, before, after, registered, reserved, revisions, ...input },
    carrier: carrier.key,
  };
}

/**
 * Throws if the policy of every node refuses the host access that a service requests: no grant overrides a policy. A
 * policy without `host_access` allows everything.
 */
async function checkPolicies(records: GrantRecords, change: ServiceChange): Promise<void> {
  const { access } = requestedWorkload(change.after, change);
  if (access.length === 0) return;
  const nodes = await records.valid('node');
  const refusals = nodes.flatMap(({ node_id: node, policy }) => {
    const refused = policy?.host_access && beyondCeiling(policy.host_access, access);
    return refused === undefined ? [] : [`${node} refuses ${escapeInvisible(refused)}`];
  });
  if (nodes.length === 0 || refusals.length < nodes.length) return;
  throw new PhotonError(
    'invalid_argument',
    `the policy of every node refuses it: ${refusals.slice(0, 3).join('; ')}; nothing was written`,
    {
      where: `service/${change.after.name}`,
      next: 'Allow it in policy.host_access in the configuration of an agent and restart that agent, or remove it from the service',
    },
  );
}

/**
 * Throws if a write would newly mark a service `by_deployer`, and the nodes that it needs refuse the services of
 * deployers. The refusal keeps its instances running.
 */
async function checkAuthors(context: OpContext, records: GrantRecords, subjects: readonly Subject[]): Promise<void> {
  for (const subject of subjects.filter(({ kind }) => kind === 'service')) {
    await context.giveWay?.();
    const before = subject.before as Service | undefined;
    const after = subject.record as Service;
    const service = isDeployer(context.principal) ? withAuthor(after, before, 'deployer') : after;
    if (!service.run?.by_deployer || before?.run?.by_deployer) continue;

    const nodes = await records.valid('node');
    if (!nodes.some((node) => authorRefusal(node, service))) continue;
    const conflict = findAuthorConflict(service, nodes, await records.valid('volume', service.name));
    if (!conflict) continue;

    throw new PhotonError('invalid_argument', `${conflict.problem}; nothing was written`, {
      where: `service/${service.name}`,
      next: subject.deployerInput ?? nextStep('policy_refused', {}, conflict.refusal),
    });
  }
}

/**
 * Checks a Grant that the user supplies as a document, which is written unchanged. Throws if it does not cover its
 * service, and `GrantNeeded` if the stored grant does not suffice and this user cannot write grants.
 */
async function checkDocument(
  records: GrantRecords,
  change: ServiceChange,
  subjects: readonly Subject[],
): Promise<void> {
  const gap = gapAfter(change);
  const stored = subjects.find(({ kind }) => kind === 'grant')?.before as Grant | undefined;
  const withStoredGrant = { ...change, grant: stored };
  if (gapAfter(withStoredGrant) && !(await records.mayGrant()))
    throw new GrantNeeded([accessRequestOf(termsAfter(withStoredGrant), withStoredGrant)], false);
  if (gap) throw uncoveredError(change.after.name, gap, requestedWorkload(change.after, change));
}

/** Returns the error for a grant that does not cover its service, with what it lacks. */
function uncoveredError(name: string, gap: GrantGap, { image, spec }: Workload): PhotonError {
  const expected = {
    grant: 'a grant',
    access: `access: ${escapeInvisible(gap.access.join(', '))}`,
    spec: `spec_sha256: ${spec}, or later_revisions: true`,
    image: `image: ${image}`,
    placement: 'no role and no constraint that the service lacks',
  }[gap.lacks];
  return new PhotonError('invalid_argument', `does not cover service/${name}; nothing was written`, {
    where: `grant/${name}`,
    expected,
  });
}

/** Plans the write or the deletion of a service's grant after a change. Throws if the grant would be invalid. */
async function grantChangeOf(
  context: OpContext,
  records: GrantRecords,
  change: ServiceChange,
): Promise<Omit<GrantChange, 'with'>> {
  const { name: service } = change.after;
  const [found] = await records.stored('grant', service);
  const next = grantAfter(change, await records.inUse(service));
  const after = next && { ...next, granted_by: context.operator, granted_at: timestamp(context.clock.now()) };
  const checked = after && validateRecord('grant', after, { unknownFields: 'refuse' });
  if (checked && !checked.ok)
    throw new PhotonError(
      'invalid_record',
      `its grant would be invalid: ${checked.problems.map(describeProblem).join('; ')}`,
      {
        where: `service/${service}`,
        next: 'Wait until the instances of previous revisions have ended',
      },
    );
  const write = {
    key: keyOf(context.clusterId, 'grant', service),
    expect: modRevisionOf(found),
    ...(after && { value: encodeRecord(after) }),
  };
  return { service, write, before: recordIn(found), after };
}

/**
 * Writes a record and its grant in one audited transaction. `before`: the text of the record. A write without `value`
 * is only compared. Never rejects.
 */
export function commitGranted(
  context: OpContext,
  write: Write,
  before: string | undefined,
  grant?: GrantChange,
): Promise<Outcome> {
  const recordWrites = write.value === undefined ? [] : [{ write, before }];
  const writes = grant
    ? [
        ...recordWrites,
        { write: grant.write, before: grant.write.expect === 0 ? undefined : JSON.stringify(grant.before ?? {}) },
      ]
    : recordWrites;
  const guards = recordWrites.length === 0 ? [{ key: write.key, modRevision: write.expect }] : [];
  return commitActs(
    context,
    { writes: writes.map((write) => write.write), guards },
    writes.map((write) => changeOf(context, write.write, write.before)),
  );
}

/**
 * Throws `GrantNeeded` if the stored service would not be placed, and as `planGrants`. For operations that can't
 * confirm.
 */
export async function checkGranted(context: OpContext, service: Service): Promise<void> {
  const subject = {
    kind: 'service',
    key: keyOf(context.clusterId, 'service', service.name),
    record: service,
    before: service,
  } as const;
  const { mayGrant, requests } = await planGrants(context, [subject], {});
  if (requests.length > 0)
    throw new GrantNeeded(requests, mayGrant, commandLine('addGrant', { services: [service.name] }));
}
