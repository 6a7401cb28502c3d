// The steps in which the controller carries out a deployment. `nextStep` in src/plan chooses them (ADR 55).
// Guarantees: a step can be repeated at any point, and returns the next status, which its caller stores. It writes
// records only with the roles of the deployment's author, and only while no later step has begun.
import { adviceFields, adviceIn, advise, commandFor, replaceAdvice } from '#model/core/advice.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { rollbackAdvice } from '#model/core/commands.ts';
import { age } from '#model/core/duration.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { DeploymentStatus, Service, Stack } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { listed } from '#model/core/phrases.ts';
import { isAhead, parseTimestamp } from '#model/core/time.ts';
import { type KeptDeployment, maxStepMs, type StatusChange, withStatuses } from '#model/stacks/deployments.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import { compute } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { runsOf, stopRun } from '#ops/jobs/runs.ts';
import { readValid } from '#ops/store/change.ts';
import { readEntries, readRecord, readRecords } from '#ops/store/read.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { isDeployer } from '#plan/access/principal.ts';
import { createdIn, decideRollback, planRollback, undoneDeployments } from '#plan/stacks/automatic-rollback.ts';
import { findUpdatedVolumes } from '#plan/stacks/changed-files.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { policiesIn, servicesIn } from '#plan/stacks/deployment-records.ts';
import {
  beginDeployment,
  type DeploymentStep,
  isCancelled,
  jobsToRun,
  outdatedRuns,
  outdatedSecret,
  outdatedService,
  type StackRecords,
  verifyLimitMs,
} from '#plan/stacks/deployment-steps.ts';
import { isOfDeployer } from '#plan/stacks/deployments.ts';
import { requestedState, requestsSameRevision, withChange } from '#plan/stacks/drift.ts';
import { rehearsalName } from '#plan/stacks/rehearsal.ts';
import { type Settings, settingsOf, undoneVariables, withoutDeployment } from '#plan/stacks/settings.ts';
import type { Guard } from '#platform/ports.ts';
import { findFailedUpdate } from './changed-files.ts';
import { changeStackRecord, readVariables } from './record.ts';
import { rehearse } from './rehearse.ts';
import { planVariables, putVariables } from './variables.ts';
import { waitCloneData, waitResumed, waitStack } from './wait.ts';
import { checkServices, deleteRecordsOf, withoutHolds, writeRecords } from './write-records.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain } from '#model/explain/reasons.ts';

/** What a step needs besides its deployment. */
export interface StepInput {
  /** Has the name and the roles of the deployment's author. Only a controller with an API reaches agents. */
  context: SecretsContext | (SecretsContext & AgentsContext);
  /** Returns the author's context as an operator of one more stack. Only a rehearsal needs it. */
  asOperatorOf?: (stack: string) => StepInput['context'];
  /** The deployments of the stack, newest first. */
  history: readonly KeptDeployment[];
  /** Hold while this controller leads, and the status is as it was read. */
  guards: readonly Guard[];
}

interface Step extends StepInput {
  deployment: KeptDeployment;
}

interface Work extends Step {
  status: DeploymentStatus;
  desired: StackRecords;
}

/** A leader that comes after the deadline must still see the services before it rolls them back. */
const minWaitMs = 60_000;
/** The store limits the guards of a transaction. Further instances are checked only when the step begins. */
const maxGuards = 64;

/**
 * Carries out one step of a deployment, and returns its next state. Throws if the step must be repeated: after a
 * conflict, or a temporary error within the step's time limit. Any other error becomes a rollback or a failure.
 */
export async function takeStep({ deployment, type }: DeploymentStep, input: StepInput): Promise<StatusChange> {
  const { context } = input;
  const { status } = deployment;
  if (type === 'cancel') return { state: 'cancelled', message: 'the stack was deleted' };
  // A deployment that has failed before it is superseded counts as rolled back.
  if (type === 'supersede')
    return status?.failure
      ? rolledBack(input, deployment)
      : { state: 'superseded', message: 'a later one replaces it' };

  try {
    if (type === 'rolling_back' && !status?.applied) return await withdraw({ ...input, deployment });

    const desired = await compute(context, () => recordsOf(deployment));
    if (type === 'begin' || !status) return await begin(deployment, desired, input);
    const steps = {
      rehearsing: rehearseAsAuthor,
      rolling_out: rollOut,
      verifying: verify,
      paused: awaitUser,
      rolling_back: rollBack,
      verifying_rollback: verifyRollback,
    };
    return await steps[type]({ ...input, deployment, status, desired });
  } catch (thrown) {
    context.signal.throwIfAborted();
    const error = asPhotonError(thrown);
    // A step that waits has its own deadline, and an error of the store is no verdict on the services.
    const isWaiting = type === 'verifying' || type === 'paused';
    const hasTime = isWaiting || remainingMs(context, status?.since ?? deployment.created_at, maxStepMs) > 0;
    if (error.class === 'conflict' || (error.class === 'retryable' && hasTime)) throw error;
    if (type === 'rolling_back' && error instanceof GrantNeeded) return awaitsGrant(deployment, error);
    return afterError({ deployment, type }, error.explain());
  }
}

/** Returns the status of a deployment after an error in this step: it rolls back, or ends. */
function afterError({ deployment, type }: DeploymentStep, problem: string): StatusChange {
  // Errors claim that nothing was written, which may be false in the middle of a deployment.
  const message = problem.replace('; nothing was written', '');
  if (type === 'begin') return { state: 'rolling_back', failure: { message } };
  if (type === 'rehearsing')
    return { state: 'rolling_back', failure: { message: `could not rehearse it: ${message}` } };
  if (type === 'rolling_back')
    return {
      state: 'failed',
      partial: deployment.status?.applied === true,
      message: `could not roll back: ${message}`,
    };
  if (type === 'verifying_rollback')
    return { state: 'rolled_back', message: `could not check the rollback: ${message}` };
  if (type === 'rolling_out') return { state: 'rolling_back', applied: true, partial: true, failure: { message } };
  return { state: 'failed', failure: { message } };
}

/**
 * Returns the status of a deployment whose rollback would need a grant. A grant of the failed deployment reserves the
 * service's volumes, and the controller adds no grant.
 */
function awaitsGrant({ stack, status }: KeptDeployment, { requests }: GrantNeeded): StatusChange {
  const services = listed(requests.map(({ service }) => service));
  return {
    state: 'failed',
    // The rollback has deleted the services that the deployment had created.
    ...(createdIn(status?.baseline?.services).length > 0 && { partial: true }),
    message: `it is not rolled back, because the previous version of ${services} needs a grant now`,
    ...adviceFields(advise`as an operator, roll back: ${commandFor('rollbackWithHostAccess', { stack })}`),
  };
}

/** Parses the services and policies of a deployment. Throws `invalid_record` if one is invalid. */
function recordsOf({ policies = {}, services }: KeptDeployment): StackRecords {
  const records = { services: servicesIn(services), policies: policiesIn(policies) };
  if (records.services.size + records.policies.size === Object.keys(services).length + Object.keys(policies).length)
    return records;
  throw new PhotonError('invalid_record', 'the deployment has an invalid service or policy');
}

/** Returns what is left of a time limit that began at `since`. A jump of the clock since then uses up none of it. */
function remainingMs({ clock }: SecretsContext, since: string, limitMs: number): number {
  const sinceMs = parseTimestamp(since) ?? 0;
  const nowMs = isAhead(sinceMs, clock.trustedNow()) ? clock.now() : clock.trustedNow();
  return Math.min(limitMs, sinceMs + limitMs - nowMs);
}

async function readServices(context: SecretsContext): Promise<Map<string, Service>> {
  return new Map((await readRecords(context, 'service')).map((service) => [service.name, service]));
}

/**
 * Returns a context whose writes fail with `conflict` once this controller no longer leads, or the deployment's status,
 * the stack's record or a record of `extraGuards` has changed. Throws `conflict` if the deployment is cancelled.
 */
async function guardedContext(
  { context, deployment, guards }: Step,
  extraGuards: readonly Guard[] = [],
): Promise<SecretsContext> {
  const outdated = new PhotonError('conflict', 'a record has changed during this step');
  const { key, modRevision, record } = await readValid(context, 'stack', [deployment.stack]).catch(
    (thrown: unknown) => {
      throw asPhotonError(thrown).class === 'retryable' ? thrown : outdated;
    },
  );
  if (isCancelled(record, deployment)) throw outdated;

  const allGuards = [...guards, ...extraGuards, { key, modRevision }];
  const commit: SecretsContext['audit']['commit'] = async (group, acts) => {
    const outcome = await context.audit.commit({ ...group, guards: [...(group.guards ?? []), ...allGuards] }, acts);
    return outcome.status === 'conflict' ? { status: 'failed', error: outdated } : outcome;
  };
  return { ...context, audit: { commit, close: () => Promise.resolve() } };
}

// ---------------------------------------------------------------- forward

/**
 * Starts a deployment: checks it, and returns the status with the records that it will replace (its baseline). It fails
 * if a user has changed one of its services or secrets since it was stored. If nodes must pull images first,
 * `prepareDeployments` continues.
 */
async function begin(deployment: KeptDeployment, requested: StackRecords, input: StepInput) {
  const { context, history } = input;
  // A deployer may have written the deployment by hand, and the nodes pull before any write is checked.
  const isChecked = !isDeployer(context.principal) || deployment.is_written;
  const desired = isChecked
    ? requested
    : { ...requested, services: await checkServices(context, deployment, requested.services) };

  const [services, policies, grants, instances, nodes] = await Promise.all([
    readServices(context),
    readRecords(context, 'policy'),
    readRecords(context, 'grant'),
    readRecords(context, 'instance'),
    readRecords(context, 'node'),
  ]);

  // After these reads, so that no change of a user gets into the baseline unseen.
  const changed = deployment.is_written ? undefined : await findLaterChange({ ...input, deployment }, desired);
  if (changed !== undefined) {
    const failure = { message: `a user has changed ${changed} meanwhile` };
    return { state: 'rolling_back', failure, advice: 'deploy again' } as const;
  }

  const byId = new Map(policies.map((policy) => [policy.policy_id, policy]));
  return compute(context, () =>
    beginDeployment(deployment, desired, { services, policies: byId, grants, instances, nodes, history }),
  );
}

/** Takes a step of a deployment's rehearsal. Throws `invalid_config` in a controller without an API. */
function rehearseAsAuthor({ asOperatorOf, deployment }: Work): Promise<StatusChange> {
  const context = asOperatorOf?.(rehearsalName(deployment.stack));
  if (context && 'openAgents' in context) return rehearse(context, deployment);
  throw new PhotonError('invalid_config', 'the leading controller has no API');
}

/** Names a secret or a service that a user has changed since a deployment was stored, and that it would replace. */
async function findLaterChange({ context, deployment, history }: Step, desired: StackRecords) {
  const { number, stack } = deployment;
  const deploymentEntry = await readValid(context, 'deployment', [stack, String(number)]);
  const readLater = async <K extends Kind>(kind: K, ids?: string[]) =>
    (await readEntries(context, kind, ids)).flatMap((entry) =>
      entry.modRevision > deploymentEntry.modRevision ? [entry.record] : [],
    );
  const [secrets, services, statuses] = await Promise.all([
    readLater('secret', [stack]),
    readLater('service'),
    readLater('deployment-status', [stack]),
  ]);

  const secret = outdatedSecret(desired.services.values(), secrets);
  if (secret !== undefined) return `the secret ${secret}`;
  return outdatedService(desired, services, withStatuses(history, statuses));
}

/**
 * Writes the services and policies of a deployment, deletes the services that it replaces, and starts its jobs. If a
 * user has changed one of its services meanwhile, it writes nothing, and the deployment fails or rolls back.
 */
async function rollOut(work: Work): Promise<StatusChange> {
  const { deployment, desired, status } = work;
  const context = await guardedContext(work);
  const stored = await readServices(context);
  const baseline = servicesIn(status.baseline?.services);
  // The baseline has an entry for each service that the deployment changes or creates.
  const changed = [...desired.services.values()].filter(({ name }) =>
    Object.hasOwn(status.baseline?.services ?? {}, name),
  );

  const isWritten = (service: Service): boolean => requestsSameRevision(stored.get(service.name), service);
  const isAsBefore = ({ name }: Service): boolean => requestsSameRevision(stored.get(name), baseline.get(name));
  const changedByUser = changed.find((service) => !isWritten(service) && !isAsBefore(service));
  if (changedByUser) {
    const failure = { message: `a user has changed ${changedByUser.name} meanwhile` };
    const hasDeleted = deployment.replaced?.some((name) => baseline.has(name) && !stored.has(name)) === true;
    const hasBegun = hasDeleted || changed.some((service) => isWritten(service) && !isAsBefore(service));
    if (hasBegun) return { state: 'failed', failure, applied: true, partial: true };
    return { state: 'rolling_back', failure, advice: 'to replace that change, deploy again' };
  }

  // A service that was scaled during the pulls stays so.
  const services = changed.map((service) => {
    const current = stored.get(service.name);
    const before = baseline.get(service.name);
    return current && before ? withChange(current, before, service) : service;
  });
  const { dropped = [], grants = {}, later_revisions: laterRevisions = false, stack } = deployment;
  const jobs = jobsToRun(deployment, desired, changed);
  await deleteRecordsOf(context, stack, { services: deployment.replaced });
  await stopOutdatedRuns(context, jobs);
  await writeRecords(context, {
    services,
    policies: [...desired.policies.values()],
    jobs,
    consent: { grants, laterRevisions },
    leaving: dropped,
  });
  return { state: 'verifying', applied: true };
}

async function stopOutdatedRuns(context: SecretsContext, jobs: readonly Service[]): Promise<void> {
  for (const job of jobs) {
    const [runs, instances] = await Promise.all([
      runsOf(context, job.name),
      readRecords(context, 'instance', [job.name]),
    ]);
    for (const { run_id: id } of outdatedRuns(job, runs, instances))
      await stopRun(context, { run: `${job.name}/${id}` });
  }
}

/**
 * Waits until the changed services are ready, deletes the records that the files no longer have, and returns the next
 * state. A success is `unverified` if a service's route fails now, but failed before the deployment too.
 */
async function verify(work: Work): Promise<StatusChange> {
  const { context, deployment, status } = work;
  const { dropped = [], dropped_policies: policies, stack, unused_secrets: secrets } = deployment;
  if ((await readRecord(context, 'stack', [stack]))?.clone?.awaits_data) return awaitCloneData(work);

  const stateIfNotReady = await waitForReadiness(work, dropped);
  if (stateIfNotReady) return stateIfNotReady;

  await deleteRecordsOf(await guardedContext(work), stack, { services: dropped, policies, secrets });
  // A renamed service gets its route only after the old one is deleted, so wait again, now with no service leaving.
  const stateIfNotRouted = dropped.length > 0 ? await waitForReadiness(work, []) : undefined;
  if (stateIfNotRouted) return stateIfNotRouted;

  const statuses = await readEntries(context, 'service-status');
  const keys = new Set(status.services?.map((name) => keyOf(context.clusterId, 'service-status', name)));
  const rollouts = statuses.filter(({ key }) => keys.has(key)).map(({ record }) => record.rollout);
  if (!rollouts.some((rollout) => rollout?.state === 'complete' && rollout.unverified)) return { state: 'succeeded' };
  return { state: 'succeeded', unverified: true, message: 'it is unverified, because its route failed before it too' };
}

/** Waits, without a deadline, until a clone has its data. The time limit of its services begins only then. */
async function awaitCloneData({ context, deployment: { stack } }: Work): Promise<StatusChange> {
  const { outcome } = await follow(waitCloneData(context, stack), () => undefined);
  if (outcome !== 'done') throw new PhotonError('conflict', 'could not observe the stack');

  const problem = (await readRecord(context, 'stack', [stack]))?.clone?.problem;
  if (problem === undefined) return { state: 'verifying' };
  const { message } = explain('clone_failed', { problem, stack });
  return { state: 'failed', failure: { message }, ...adviceFields(adviceOn('clone_failed', {}, { problem, stack })) };
}

/**
 * Waits for the services of a deployment. Returns undefined if they become ready, and otherwise the next state: paused,
 * cancelled, rolling back, or failed if a rollback is not safe. `leaving`: services that are deleted afterwards, whose
 * routes are no conflict.
 */
async function waitForReadiness(work: Work, leaving: readonly string[]): Promise<StatusChange | undefined> {
  const { context, deployment, desired, status } = work;
  const services = status.services ?? [];
  const { failure: notReady, held: pauseReason } = await awaitServices(work, services, leaving);

  const stored = await readServices(context);
  const changedByUser = services.find((name) => !requestsSameRevision(stored.get(name), desired.services.get(name)));
  if (changedByUser !== undefined) return afterUserChange(work, changedByUser, stored);
  if (pauseReason !== undefined) return { state: 'paused', message: pauseReason };

  const failure = notReady ?? (await checkChangedFiles(work));
  if (!failure) return undefined;

  const { advice, ...cause } = failure;
  const decision = await checkRollback(work);
  if ('blockedBy' in decision)
    return { failure: cause, ...adviceFields(advice), ...failedWithoutRollback(deployment, decision) };

  // The user need not roll back any more.
  const adviceAfterRollback = advice && replaceAdvice(advice, rollbackAdvice(deployment.stack), 'deploy a fix');
  return { state: 'rolling_back', message: 'rolling back', failure: cause, ...adviceFields(adviceAfterRollback) };
}

/**
 * Returns a failure if an app runs without a changed file of the deployment: it may have written to that file since the
 * check, as when it stopped. Throws `api_unreachable` if a node does not respond, until the time limit.
 */
async function checkChangedFiles({ context, desired, history, status }: Work) {
  const services = [...desired.services.values()];
  const hasChanges = services.some(({ run }) => run?.volumes?.some((mount) => mount.previous_content));
  if (!hasChanges || !('openAgents' in context)) return undefined;

  const previous = [...servicesIn(status.baseline?.services).values()];
  const lastSuccess = history.find((deployment) => deployment.status?.state === 'succeeded');
  const succeeded = [...servicesIn(lastSuccess?.services).values()];
  const volumes = findUpdatedVolumes(services, { previous, succeeded }, await readRecords(context, 'instance'));
  const found = await findFailedUpdate(context, volumes);
  if (!found) return undefined;

  const { advice, isTemporary, message } = found;
  if (isTemporary && remainingMs(context, status.since, verifyLimitMs(services)) > 0)
    throw new PhotonError('api_unreachable', message);
  return { message, advice };
}

/**
 * Returns the next state after a user has replaced the revision of a service. If that has restored the previous one,
 * the rest of the deployment follows it back: otherwise the next edit would deploy its variables again.
 */
async function afterUserChange(work: Work, name: string, stored: Map<string, Service>): Promise<StatusChange> {
  const previous = servicesIn(work.status.baseline?.services).get(name);
  const isUndone = previous !== undefined && !previous.stopped && requestsSameRevision(stored.get(name), previous);
  if (!isUndone || 'blockedBy' in (await checkRollback(work)))
    return { state: 'cancelled', message: `a user has changed or deleted ${name}` };

  const failure = { message: `a user has rolled back ${name}` };
  return { state: 'rolling_back', message: 'rolling back', failure };
}

/**
 * Waits for services by the same rules as the CLI does. Returns their `failure`, even after the time limit; or else
 * `held`, which is the reason if a rollout waits for a user. Throws `conflict` if the wait was interrupted.
 */
async function awaitServices(
  { context, deployment, desired, status }: Work,
  services: string[],
  leaving: readonly string[],
) {
  const limitMs = verifyLimitMs(services.flatMap((name) => desired.services.get(name) ?? []));
  const timeoutMs = Math.max(minWaitMs, remainingMs(context, status.since, limitMs));
  const wait = waitStack(context, { stack: deployment.stack, services, leaving, timeoutMs });
  const { cause, held, outcome, pending, problem, unfinished: [service] = [] } = await follow(wait, () => undefined);
  if (outcome === 'interrupted' || cause !== undefined)
    throw new PhotonError('conflict', 'could not observe the services');
  if (outcome === 'done') return { held };

  const message = outcome === 'failed' ? problem : `not ready after ${age(limitMs)}: ${problem}`;
  return { failure: { message, advice: adviceIn(pending), ...(service !== undefined && { service }) } };
}

/** Waits, without a deadline, until a user has promoted the canaries or resumed the rollout. */
async function awaitUser({ context, status }: Work): Promise<StatusChange> {
  const { outcome } = await follow(waitResumed(context, status.services ?? []), () => undefined);
  if (outcome !== 'done') throw new PhotonError('conflict', 'could not observe the services');
  return { state: 'verifying' };
}

// ---------------------------------------------------------------- back

/**
 * Decides whether a rollback is safe. Returns why not in `blockedBy`; or else the previous and the stored services, and
 * `guards` that make the rollback's writes fail if a run or an instance behind this decision changes.
 */
async function checkRollback({ context, desired, status }: Work) {
  const [stored, instances, revisions, runs] = await Promise.all([
    readServices(context),
    readEntries(context, 'instance'),
    readRecords(context, 'revision'),
    readEntries(context, 'job-run'),
  ]);
  const baseline = servicesIn(status.baseline?.services);
  const facts = { desired: desired.services, baseline, stored, revisions, runs: runs.map(({ record }) => record) };
  const decision = decideRollback(status, { ...facts, instances: instances.map(({ record }) => record) });
  if ('blockedBy' in decision) return decision;

  const decisiveEntries = [...runs, ...instances]
    .filter(({ record }) => decision.mustNotChange.includes(record))
    .slice(0, maxGuards);
  return { baseline, stored, guards: decisiveEntries.map(({ key, modRevision }) => ({ key, modRevision })) };
}

function failedWithoutRollback(
  { stack, status }: KeptDeployment,
  decision: { blockedBy: string; isForData?: true },
): StatusChange {
  const withData =
    status?.backup_id === undefined
      ? ''
      : advise`. Otherwise restore the data too: ${commandFor('rollbackWithData', { stack })}`;
  const advice = advise`deploy a fix. If the previous version can read the data, roll back: ${commandFor('rollbackStack', { stack })}${withData}`;
  const message = `it is not rolled back, because ${decision.blockedBy}`;
  return { state: 'failed', message, ...(decision.isForData && adviceFields(advice)) };
}

/** Ends a deployment that has failed before its first write: the stack points at its previous one again. */
async function withdraw(step: Step): Promise<StatusChange> {
  await restoreSettings(step);
  return { state: 'failed', message: 'nothing was changed' };
}

/**
 * Restores the services, policies, grants and settings from before a deployment, and deletes what it has created.
 * Returns the state that verifies the rollback, or `failed` if a rollback is no longer safe.
 */
async function rollBack(work: Work): Promise<StatusChange> {
  const { deployment, desired, status } = work;

  // The rollout has continued since the decision, and a previous leader may have restored some records.
  const decision = await checkRollback(work);
  if ('blockedBy' in decision)
    return { ...failedWithoutRollback(deployment, decision), partial: await isPartial(work) };
  const { guards, stored } = decision;
  const context = await guardedContext(work, guards);

  const plan = planRollback(status, desired, decision);
  const services: Service[] = [];
  for (const service of plan.services) services.push(await withoutHolds(context, service, stored.get(service.name)));

  await deleteRecordsOf(context, deployment.stack, plan.created);
  const started = new Set(jobsToRun(deployment, desired, services).map(({ name }) => name));
  await writeRecords(context, {
    services,
    policies: [...policiesIn(status.baseline?.policies).values()],
    // Run the restored jobs again: the services that wait for them do not start after a failed run.
    jobs: services.filter(({ name }) => started.has(name)).filter((job) => awaitedOf(job) === 'run'),
    consent: { grants: await unrevokedGrants(context, status, stored) },
  });

  await restoreSettings(work);
  const names = services.filter((service) => !updateSettingsOf(service).paused).map(({ name }) => name);
  return {
    state: 'verifying_rollback',
    message: 'rolling back',
    applied: false,
    partial: false,
    services: names,
    restored: Object.fromEntries([...decision.baseline].map(([name, service]) => [name, requestedState(service)])),
  };
}

/** Checks whether a service lacks the record of the deployment. */
async function isPartial({ context, desired }: Work): Promise<boolean> {
  const stored = await readServices(context);
  return [...desired.services.values()].some((service) => !requestsSameRevision(stored.get(service.name), service));
}

/** Returns the grants of the baseline, except those that an operator has revoked since. */
async function unrevokedGrants(context: SecretsContext, status: DeploymentStatus, stored: Map<string, Service>) {
  const granted = new Set((await readRecords(context, 'grant')).map(({ service }) => service));
  const before = Object.entries(status.baseline?.grants ?? {});
  return Object.fromEntries(before.filter(([service]) => granted.has(service) || !stored.has(service)));
}

/**
 * Restores the secrets, the variables, the domains and the current deployment of the stack. Does nothing if the stack
 * has a later deployment by now.
 */
async function restoreSettings(step: Step): Promise<void> {
  const { deployment, history } = step;
  const { number, stack } = deployment;
  const context = await guardedContext(step);
  const undone = undoneDeployments(deployment, history);
  const { record } = await readValid(context, 'stack', [stack]);
  if (undone.length === 0 || record.deployment !== number) return;

  // A deployer's secrets are not restored with an operator's role: they would then count as that operator's choice.
  const trusted = undone.filter((deployment) => isDeployer(context.principal) || !isOfDeployer(deployment));
  const previousVersions = new Map(trusted.flatMap(({ previous }) => Object.entries(previous?.secrets ?? {})));
  for (const [name, version] of previousVersions)
    await withSecrets(context, async (secrets) => {
      const { value } = await secrets.read({ scope: stack, name }, version);
      const stored = await readRecord(context, 'secret', [stack, name]);
      const isByDeployer = stored?.versions.find((kept) => kept.version === version)?.by_deployer === true;
      await secrets.put({ scope: stack, name, value, isByDeployer });
    });

  let settings: Settings = record;
  for (const deployment of undone) settings = await undoSettings(context, settings, deployment);
  await changeStackRecord(context, stack, ({ inherits }) => ({
    ...record,
    ...settings,
    // An operator may have changed it meanwhile.
    inherits,
    deployment: undone.at(-1)?.previous?.deployment,
    by_deployer: undone.some(isOfDeployer) || record.by_deployer,
  }));
}

/** Returns the settings without the changes of a deployment. Stores the variables if a user has changed some since. */
async function undoSettings(context: SecretsContext, current: Settings, deployment: KeptDeployment): Promise<Settings> {
  const restored = withoutDeployment(current, deployment);
  const { found: settingsBefore, left: settingsAfter } = settingsOf(deployment);
  const isUndone = [restored, settingsAfter].some(
    ({ variables }) => variables?.version === settingsBefore.variables?.version,
  );
  if (isUndone) return restored;

  const recordOf = ({ variables }: Settings): Stack => ({ stack: deployment.stack, ...(variables && { variables }) });
  const valuesOf = (settings: Settings) => readVariables(context, recordOf(settings));
  const changes = undoneVariables(
    await valuesOf(current),
    await valuesOf(settingsBefore),
    await valuesOf(settingsAfter),
  );
  const planned = await planVariables(context, recordOf(current), changes, false);
  return { ...restored, variables: await putVariables(context, recordOf(current), planned) };
}

/** Waits for the restored services. The deployment ends as `rolled_back` even if they are not ready, with a message. */
async function verifyRollback(work: Work): Promise<StatusChange> {
  const { failure } = await awaitServices(work, work.status.services ?? [], []);
  const outcome = rolledBack(work, work.deployment);
  return failure
    ? { ...outcome, message: `${outcome.message}, which is not ready either: ${failure.message}` }
    : outcome;
}

function rolledBack({ history }: StepInput, deployment: KeptDeployment): StatusChange {
  const number = undoneDeployments(deployment, history).at(-1)?.previous?.deployment;
  return { state: 'rolled_back', message: `rolled back${number === undefined ? '' : ` to deployment ${number}`}` };
}
