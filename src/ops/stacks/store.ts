// Stores a planned change of a stack as a Deployment, and points the stack at it.
// Guarantees: both are one transaction, which fails if the stack has had another deployment since the plan. Files
// that can't be kept stop only a deployment that has their only copy.
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Deployment, Service, ServiceRevision, Stack } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { deploymentsSecret } from '#model/secrets/secrets.ts';
import { firstFormatWithDeployments, hasOutcome } from '#model/stacks/deployments.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { runsByJob } from '#ops/jobs/runs.ts';
import { changeOf } from '#ops/store/audited-commit.ts';
import { checkChange } from '#ops/store/change.ts';
import { listKind, readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { type Change, isService } from '#ops/write/change.ts';
import { hasRole, isDeployer, stacksWith } from '#plan/access/principal.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { keyAndRevisionOf, keyIdsOf } from '#plan/core/entries.ts';
import { needsRun } from '#plan/stacks/deployment-plan.ts';
import { expiredDeployments, type StackState } from '#plan/stacks/deployments.ts';
import {
  type Draft,
  type DraftFiles,
  newDeployment,
  outgoingServices,
  type RecordFacts,
  stackAfter,
} from '#plan/stacks/new-deployment.ts';
import type { PlannedVariables } from '#plan/stacks/variables.ts';
import type { StackEvent } from './events.ts';
import { requestReturn } from './hand-back.ts';
import { changeStackRecord, type Content, encodeContent, refuseChanged } from './record.ts';
import { type PlannedSecret, putSecrets } from './secrets.ts';
import { requestTakeover } from './take-over.ts';
import { putVariables } from './variables.ts';

/** A draft, with the values that are stored beside its record. */
interface DraftToStore extends Draft {
  changes: readonly Change[];
  files?: DraftFiles & {
    content: Content;
    variables: PlannedVariables;
    secrets: readonly PlannedSecret[];
    writeShared: () => Promise<void>;
  };
}

/** Throws `unsupported` until the upgrade of the cluster is finished: the previous release would ignore a deployment. */
export async function refuseOldFormat(context: OpContext): Promise<void> {
  const { format = firstFormatWithDeployments } = (await readRecord(context, 'cluster', [])) ?? {};
  if (format >= firstFormatWithDeployments) return;
  throw new PhotonError('unsupported', 'stacks cannot change until the upgrade is finished; nothing was written', {
    next: advise`To finish it: ${commandFor('finishUpgrade')}. To return to the previous release: ${commandFor('rollBackUpgrade')}`,
  });
}

/**
 * Stores the files, variables and secrets of a planned deployment, then its record, and makes it the stack's current
 * one. Returns that record; if nothing changes, what the user should wait for instead. Throws as `refuseChanged` and
 * `Secrets.put`.
 */
export async function* storeDeployment(
  context: SecretsContext,
  draft: DraftToStore,
): AsyncGenerator<StackEvent, Written[]> {
  const { files, state } = draft;
  const { stack } = state.record;
  // Only a record of format 3 has `deployments`.
  if (state.record.deployments)
    throw new PhotonError('conflict', 'no controller has converted its history yet; nothing was written', {
      where: `stack ${stack}`,
      next: advise`Run ${commandFor('finishUpgrade')}, and then this command again. If that fails too, see: ${commandFor('clusterStatus')}`,
    });

  // These two secrets are stored first, but take effect only once the records name their versions.
  const variables = files ? await putVariables(context, state.record, files.variables) : state.record.variables;
  const version = files ? yield* putContent(context, draft, files.content) : state.lineage[0]?.version;

  const deployment = newDeployment(draft, await readRecordFacts(context, draft, { variables, version }));
  if (deployment) checkChange('deployment', [stack, String(deployment.number)], deployment);

  await files?.writeShared();
  await putSecrets(context, stack, files?.secrets ?? []);
  const stored = await switchStack(context, draft, deployment, variables);
  if (!deployment) return unchangedResult(context, draft);

  if (stored.source?.git?.paused)
    yield {
      type: 'warning',
      ...messageFields(advise`New commits are not deployed until you run: ${commandFor('resumeStack', { stack })}`),
    };
  const records = [resultOf(context, deployment, 'created')];
  yield { type: 'written', records };
  return records;
}

/** Reads the job runs, secrets and revisions that a deployment's records depend on, and adds its author. */
async function readRecordFacts(
  context: OpContext,
  draft: Draft,
  stored: Pick<RecordFacts, 'variables' | 'version'>,
): Promise<RecordFacts> {
  const runs = await runsByJob(context, draft.plan.jobs);
  const secrets = draft.files ? await readRecords(context, 'secret', [draft.state.record.stack]) : [];
  const revisions = new Map<string, ServiceRevision[]>();
  for (const { name } of outgoingServices(draft)) revisions.set(name, await readRecords(context, 'revision', [name]));

  const author = {
    uid: context.random.hex(8),
    created_at: timestamp(context.clock.now()),
    created_by: context.operator,
    roles: rolesOf(context),
  };
  return { ...stored, author, runs, revisions, secrets, withData: await readServicesWithData(context) };
}

/** Returns the names of the services that have data on a node; undefined if the cluster has no target for backups. */
async function readServicesWithData(context: OpContext): Promise<Set<string> | undefined> {
  if ((await listKind(context, 'backup-target')).length === 0) return undefined;
  return new Set((await readRecords(context, 'volume')).map(({ service }) => service));
}

/** Returns the least roles with which the controller can do what this user may. */
function rolesOf({ principal }: OpContext): Deployment['roles'] {
  if (!principal || !isDeployer(principal)) return [{ role: 'operator' }];
  if (hasRole(principal, 'deployer')) return [{ role: 'deployer' }];
  return stacksWith(principal, 'deployer').map((stack) => ({ role: 'deployer', stack }));
}

/** Writes the record of the stack together with its new deployment, if it has one, and returns that record. */
async function switchStack(
  context: OpContext,
  draft: Draft,
  deployment: Deployment | undefined,
  variables: Stack['variables'],
): Promise<Stack> {
  const { files, state } = draft;
  const { stack } = state.record;
  // The takeover is written first, because its record keeps the new services from starting too early.
  if (files?.takeover) await requestTakeover(context, files.takeover);

  const change = (record: Stack) => {
    refuseChanged(record, state.record);
    return stackAfter(record, draft, { deployment, variables, operator: context.operator });
  };
  const together = deployment && (await writesOf(context, deployment, state));
  return changeStackRecord(context, stack, change, together).catch(async (thrown: unknown) => {
    if (files?.takeover) await requestReturn(context, stack, 'its deployment was not stored');
    throw thrown;
  });
}

/** Returns the write of a deployment, and the deletions that make room for it in the history. */
async function writesOf(context: OpContext, deployment: Deployment, { history }: StackState) {
  const { changed, number, origin, stack } = deployment;
  const write = { key: resultOf(context, deployment, 'created').key, expect: 0, value: encodeRecord(deployment) };
  // Its services get their own entries in the audit log.
  const act = changeOf(context, { ...write, value: JSON.stringify({ number, origin, changed }) }, undefined);

  const backups = await readRecords(context, 'stack-backup', [stack]);
  const backedUp = new Set(backups.map(({ deployment_uid: uid }) => uid));
  const expired = expiredDeployments(deployment, history, backedUp).map((expiredOne) => String(expiredOne.number));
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
function unchangedResult(context: OpContext, { changes, state }: DraftToStore): Written[] {
  const [current] = state.lineage;
  if (current && !hasOutcome(current.status)) return [resultOf(context, current, 'unchanged')];

  const services = changes.filter((change) => isService(change) && !needsRun(change.record as Service));
  return services.map(({ manifest: { key }, readAt, record }) => ({
    kind: 'service',
    id: (record as Service).name,
    key,
    action: 'unchanged',
    mod_revision: readAt,
    request: requestIn(record as Service),
  }));
}

/**
 * Stores the files of a deployment for later rollbacks and edits, and returns their version. If that fails, it warns
 * and returns undefined; but it throws if the files exist nowhere else.
 */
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
    const { advice: next, code, message } = asPhotonError(thrown);
    // For these origins, this was the only copy. Other files are still on a machine, in git, or in the history.
    if (['edit', 'variables', 'overrides', 'template'].includes(origin.type))
      throw new PhotonError(code, `could not keep the files: ${message}; no service was changed`, {
        where: `stack ${stack}`,
        next: next ?? advise`To deploy from files instead, get them with: ${commandFor('exportStack', { stack })}`,
        cause: thrown,
      });
    yield { type: 'warning', message: `could not keep the files for rollbacks, edits and exports: ${message}` };
    return undefined;
  }
}
