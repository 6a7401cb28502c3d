// Stores a planned change of a stack as a Deployment, and points the stack at it.
// Guarantees: both are one transaction, which fails if the stack has had another deployment since the plan. A change
// of nothing takes no place in the history. Files that can't be kept stop only a deployment that has their only copy.
import { revisionOf } from '#model/apps/revision.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Deployment, DeploymentOrigin, MTLSPolicy, Service, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { deploymentsSecret, isOfDeployment } from '#model/secrets/secrets.ts';
import { firstFormatWithDeployments, hasOutcome } from '#model/stacks/deployments.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { runsOf } from '#ops/jobs/runs.ts';
import { changeOf } from '#ops/store/audited-commit.ts';
import { checkChange } from '#ops/store/change.ts';
import { listKind, readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { type Change, isService } from '#ops/write/change.ts';
import type { GrantChange } from '#ops/write/grants.ts';
import { hasRole, isDeployer, stacksWith } from '#plan/access/person.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { keyAndRevisionOf, keyIdsOf } from '#plan/core/entries.ts';
import { registryTagOf, requestedRecordOf, withPin } from '#plan/databases/kept-image.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import { awaitedOf, currentRun } from '#plan/stacks/deploy.ts';
import { termsDigest, textsOf } from '#plan/stacks/deployment-records.ts';
import { backupAfter, expiredDeployments } from '#plan/stacks/deployments.ts';
import { followerOf, sourceAfter } from '#plan/stacks/following.ts';
import type { PlannedTakeover } from '#plan/stacks/takeover.ts';
import type { PlannedVariables } from '#plan/stacks/variables.ts';
import type { StackEvent } from './events.ts';
import { requestReturn } from './hand-back.ts';
import { changeStackRecord, type Content, encodeContent, refuseChanged, type StackState } from './record.ts';
import { type PlannedSecret, putSecrets } from './secrets.ts';
import { requestTakeover } from './take-over.ts';
import { putVariables } from './variables.ts';

/** A deployment that is planned and authorized. */
export interface Draft {
  /** On which it was planned. */
  state: StackState;
  origin: DeploymentOrigin;
  changes: readonly Change[];
  /** Its further services, for which nothing was planned. */
  unchanged?: readonly Service[];
  /** The services as their files describe them, if a user's changes are kept in the others. */
  conversions: readonly Service[];
  deleted?: { replaced: Service[]; dropped: Service[]; policies: MTLSPolicy[] };
  /** These must have succeeded with their planned revision. */
  jobs: readonly Service[];
  usesData: string[];
  grants: readonly GrantChange[];
  laterRevisions: boolean | undefined;
  /** Absent if the files stay as they are. */
  files?: Pick<Stack, 'overrides'> & {
    content: Content;
    variables: PlannedVariables;
    /** They are those of a commit or a template, which an edit or a rollback can deploy again. */
    isForeign: boolean;
    source: Stack['source'];
    /** The settings at their top. */
    backup: Stack['backup'];
    secrets: readonly PlannedSecret[];
    writeShared: () => Promise<void>;
    takeover: PlannedTakeover | undefined;
  };
}

/** Throws `unsupported` until the upgrade of the cluster is finished: the previous release would ignore a deployment. */
export async function refuseOldFormat(context: OpContext): Promise<void> {
  const { format = firstFormatWithDeployments } = (await readRecord(context, 'cluster', [])) ?? {};
  if (format >= firstFormatWithDeployments) return;
  throw new PhotonError('unsupported', 'stacks cannot change until the upgrade is finished; nothing was written', {
    next: 'To finish it: photoncloud-ctl upgrade --finish. To return to the previous release: photoncloud-ctl upgrade --rollback',
  });
}

/**
 * Stores a deployment with its files and secrets, and returns as `deployStack`. Throws as `refuseChanged` and
 * `Secrets.put`.
 */
export async function* storeDeployment(context: SecretsContext, draft: Draft): AsyncGenerator<StackEvent, Written[]> {
  const { files, state } = draft;
  const {
    lineage: [current],
    record: read,
  } = state;
  const { stack } = read;
  if (read.deployments)
    throw new PhotonError('conflict', 'no controller has converted its history yet; nothing was written', {
      where: `stack ${stack}`,
      next: 'Run the command again. If that fails too, see: photoncloud-ctl status',
    });

  const variables = files ? await putVariables(context, read, files.variables) : read.variables;
  const version = files ? yield* putContent(context, draft, files.content) : current?.version;
  const planned = await describe(context, draft, version);
  const deployment = changesNothing(draft, planned) ? undefined : planned;
  if (deployment) checkChange('deployment', [stack, String(deployment.number)], deployment);

  await files?.writeShared();
  await putSecrets(context, stack, files?.secrets ?? []);
  // Before the deployment, because its record keeps the services from starting.
  if (files?.takeover) await requestTakeover(context, files.takeover);

  const change = (record: Stack) => stackAfter(context, record, { ...draft, deployment, variables });
  const together = deployment && (await writesOf(context, deployment, state));
  const stored = await changeStackRecord(context, stack, change, together).catch(async (thrown: unknown) => {
    if (files?.takeover) await requestReturn(context, stack, 'its deployment was not stored');
    throw thrown;
  });
  if (!deployment) return unchangedResult(context, draft);

  if (stored.source?.git?.paused)
    yield {
      type: 'warning',
      message: `New commits are not deployed until you run: photoncloud-ctl stack resume ${stack}`,
    };
  const records = [resultOf(context, deployment, 'created')];
  yield { type: 'written', records };
  return records;
}

function stackAfter(
  { operator }: OpContext,
  record: Stack,
  {
    deployment,
    files,
    origin,
    state,
    variables,
  }: Draft & { deployment: Deployment | undefined; variables: Stack['variables'] },
) {
  refuseChanged(record, state.record);
  const { git } = record.source ?? {};
  if (origin.type === 'commit' && operator === followerOf(record.stack) && (!git || git.paused))
    throw new PhotonError('conflict', 'a user has paused or disconnected the stack');

  const source = files?.source ?? (deployment ? sourceAfter(record, deployment) : record.source) ?? {};
  const { overrides = {} } = files ?? record;
  const next = { ...record, variables, source: unlessEmpty(source), overrides: unlessEmpty(overrides) };
  if (!deployment) return next;
  return {
    ...next,
    deployment: deployment.number,
    ...(files && { backup: backupAfter(record, state.lineage[0], files.backup) }),
    ...(files?.isForeign && { by_deployer: true }),
  };
}

const unlessEmpty = <T extends object>(fields: T): T | undefined =>
  Object.keys(fields).length > 0 ? fields : undefined;

/** Returns the write of a deployment, and the deletions that make room for it in the history. */
async function writesOf(context: OpContext, deployment: Deployment, { history }: StackState) {
  const { changed, number, origin, stack } = deployment;
  const write = { key: resultOf(context, deployment, 'created').key, expect: 0, value: encodeRecord(deployment) };
  // Its services get their own entries in the audit log.
  const act = changeOf(context, { ...write, value: JSON.stringify({ number, origin, changed }) }, undefined);

  const expired = expiredDeployments(deployment, history).map((old) => String(old.number));
  const stored = expired.length === 0 ? [] : await listKind(context, 'deployment', [stack]);
  const deletions = stored
    .filter((found) => expired.includes(keyIdsOf(found)[1] ?? ''))
    .map(keyAndRevisionOf)
    .map(({ key, modRevision }) => ({ key, expect: modRevision }));
  // A transaction is limited; the next deployment deletes the rest.
  return { writes: [write, ...deletions.slice(-20)], acts: [act] };
}

function resultOf({ clusterId }: OpContext, { number, stack }: Deployment, action: Written['action']): Written {
  const key = keyOf(clusterId, 'deployment', stack, String(number));
  return { kind: 'deployment', id: `${stack}/${number}`, key, action };
}

/** Returns what a user who has changed nothing waits for: the deployment that is under way, or else the services. */
function unchangedResult(
  context: OpContext,
  {
    changes,
    state: {
      lineage: [current],
    },
  }: Draft,
): Written[] {
  if (current && !hasOutcome(current.status)) return [resultOf(context, current, 'unchanged')];

  const services = changes.filter((change) => isService(change) && awaitedOf(change.record as Service) !== 'run');
  return services.map(({ manifest: { key }, readAt, record }) => ({
    kind: 'service',
    id: (record as Service).name,
    key,
    action: 'unchanged',
    mod_revision: readAt,
    request: requestIn(record as Service),
  }));
}

/** Checks whether the stack has all that a deployment asks for, or is about to get it. */
function changesNothing({ changes, files, grants, state }: Draft, planned: Deployment): boolean {
  const {
    lineage: [current],
    record,
  } = state;
  const isOpen = current !== undefined && !hasOutcome(current.status);
  const hasWork = [planned.changed, planned.jobs, planned.dropped_policies].some((names) => names !== undefined);
  const isDone = !hasWork && grants.length === 0 && changes.every(({ verdict }) => verdict === 'unchanged');
  if (!files) return isDone;
  if (!current || files.takeover || current.status?.failure || current.number <= (record.cancelled ?? 0)) return false;

  const fields = ['services', 'policies', 'grants', 'replaced', 'dropped'] as const;
  const isSame = isOpen
    ? fields.every((field) => sameJson(planned[field], current[field]) || (isDone && field !== 'services'))
    : isDone && current.status?.state === 'succeeded';
  return (
    isSame &&
    (planned.version ?? current.version) === current.version &&
    (planned.origin.commit ?? current.origin.commit) === current.origin.commit &&
    sameJson(backupAfter(record, current, files.backup), record.backup)
  );
}

/** Stores the content, and returns its version; undefined after a warning that it was not kept. */
async function* putContent(
  context: SecretsContext,
  { origin, state }: Draft,
  content: Content,
): AsyncGenerator<StackEvent, string | undefined> {
  const { stack } = state.record;
  try {
    const value = encodeContent(content);
    return (await withSecrets(context, (secrets) => secrets.put({ ...deploymentsSecret(stack), value }))).version;
  } catch (thrown) {
    const { code, message, next } = asPhotonError(thrown);
    // The others are still on a machine, in a repository, or in the history.
    if (['edit', 'variables', 'overrides', 'template'].includes(origin.type))
      throw new PhotonError(code, `could not keep the files: ${message}; no service was changed`, {
        where: `stack ${stack}`,
        next: next ?? `To deploy from files instead, get them with: photoncloud-ctl stack export ${stack}`,
        cause: thrown,
      });
    yield { type: 'warning', message: `could not keep the files for stack rollback, edit and export: ${message}` };
    return undefined;
  }
}

/** Returns the record of a deployment. `version`: of its content, if that was kept. */
async function describe(context: OpContext, draft: Draft, version: string | undefined): Promise<Deployment> {
  const { changes, deleted: { dropped = [], policies = [], replaced = [] } = {}, files, state } = draft;
  const {
    history,
    lineage: [current],
    record,
  } = state;
  const { stack } = record;
  const { services: ofServices = [], policies: ofPolicies = [] } = Object.groupBy(changes, (change) =>
    isService(change) ? 'services' : 'policies',
  );
  const changed = ofServices.filter(({ verdict }) => verdict !== 'unchanged');
  const namesOf = (services: readonly Service[]): string[] => services.map(({ name }) => name);
  const recordsOf = (some: readonly Change[]) => some.map((change) => change.record as Service);

  // A new job may find the runs of a deleted one with its name.
  const created = namesOf(recordsOf(ofServices.filter(({ verdict }) => verdict === 'create')));
  const jobs: Service[] = [];
  for (const job of draft.jobs)
    if (created.includes(job.name) || !currentRun(job, await runsOf(context, job.name))) jobs.push(job);
  const { previous, unused } = await readPrevious(context, draft);
  const grants = draft.grants.flatMap(({ after, service }) => (after ? [[service, termsDigest(after)] as const] : []));

  const optional = {
    policies: textsOf(recordsOf(ofPolicies)),
    converted: textsOf(draft.conversions),
    changed: namesOf([...recordsOf(changed), ...replaced, ...dropped]),
    jobs: namesOf(jobs),
    replaced: namesOf(replaced),
    dropped: namesOf(dropped),
    dropped_policies: policies.map(({ policy_id: id }) => id),
    unused_secrets: unused,
    uses_data: draft.usesData,
    grants: Object.fromEntries(grants),
    built_images: files ? Object.values(files.content.bundle.built ?? {}) : (current?.built_images ?? []),
    previous_images: await readReplacedImages(context, changed, [...replaced, ...dropped]),
  };
  return {
    stack,
    number: 1 + Math.max(history[0]?.number ?? 0, record.deployment ?? 0, record.cancelled ?? 0),
    uid: context.random.hex(8),
    created_at: timestamp(context.clock.now()),
    created_by: context.operator,
    roles: rolesOf(context),
    origin: draft.origin,
    services: textsOf([...recordsOf(ofServices), ...(draft.unchanged ?? [])]),
    ...Object.fromEntries(Object.entries(optional).filter(([, value]) => unlessEmpty(value))),
    ...(version !== undefined && { version }),
    ...(draft.laterRevisions && { later_revisions: true }),
    ...((files ? files.backup : current?.sets_backup) && { sets_backup: true }),
    ...(previous && { previous }),
  };
}

/** Returns the least roles with which the controller can do what this user may. */
function rolesOf({ person }: OpContext): Deployment['roles'] {
  if (!person || !isDeployer(person)) return [{ role: 'operator' }];
  if (hasRole(person, 'deployer')) return [{ role: 'deployer' }];
  return stacksWith(person, 'deployer').map((stack) => ({ role: 'deployer', stack }));
}

/** Returns what an automatic rollback restores besides the services, and the secrets that the files no longer make. */
async function readPrevious(context: OpContext, { files, state }: Draft) {
  const { backup, deployment, overrides, source, stack, variables } = state.record;
  const stored = files
    ? (await readRecords(context, 'secret', [stack])).filter(({ name }) => isOfDeployment(name))
    : [];
  const planned = new Map(
    files?.secrets.flatMap(({ name, scope, version }) => (scope === stack ? [[name, version]] : [])),
  );
  const replaced = stored.flatMap(({ name, versions: [newest] }) =>
    newest && planned.has(name) && planned.get(name) !== newest.version ? [[name, newest.version] as const] : [],
  );

  const previous: Deployment['previous'] = {
    settings: JSON.stringify({ backup, overrides, variables, ...(!source?.git && { source }) }),
    ...(deployment !== undefined && { deployment }),
    ...(replaced.length > 0 && { secrets: Object.fromEntries(replaced) }),
  };
  return { previous, unused: stored.map(({ name }) => name).filter((name) => !planned.has(name)) };
}

/** Returns, by service, the image as `TAG@DIGEST` that runs until a deployment replaces or deletes it. */
async function readReplacedImages(context: OpContext, changed: readonly Change[], deleted: readonly Service[]) {
  const replaced = changed.flatMap(({ base, isValid, record }) =>
    isValid && revisionOf(base as Service) !== revisionOf(record as Service) ? [base as Service] : [],
  );
  const images: Record<string, string> = {};
  for (const service of [...replaced, ...deleted].filter((one) => registryTagOf(one) !== undefined)) {
    const recorded = requestedRecordOf(service, await readRecords(context, 'revision', [service.name]));
    const pin = withPin(service, recorded?.image_digest ?? pinnedDigestOf(service.run ?? {})).run?.pinned_image;
    if (pin !== undefined) images[service.name] = pin;
  }
  return images;
}
