// Plans a deployment of compose files, for the deployment itself and for its preview.
// Guarantees: writes nothing.
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type Change, isService } from '#ops/write/change.ts';
import { noteFailedBases } from '#ops/write/stalled-rollouts.ts';
import { refuseTakenRoutes } from '#ops/write/warnings.ts';
import { planChanges } from '#ops/write/write.ts';
import { type FilesPlan, planDeployment, servicesOf } from '#plan/stacks/deployment-plan.ts';
import { unlistedServices } from '#plan/stacks/deployment-request.ts';
import { addedByOverrides, type Overrides } from '#plan/stacks/overrides.ts';
import { type PlannedTakeover, planTakeover } from '#plan/stacks/takeover.ts';
import type { StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { type Facts, gatherFacts } from './facts.ts';
import { checkLeftData } from './left-behind.ts';
import { refuseSecondWriters } from './second-writers.ts';
import { refuseUnstartable } from './start-checks.ts';
import { refuseBeyondStack, type StackRequest } from './stored-input.ts';
import { withoutHolds } from './write-records.ts';

/** The result of `planStack`. */
export interface PlannedStack {
  facts: Facts;
  plan: FilesPlan;
  /** What the deployment writes. Unlike `facts.changes`, they have the drift that the plan keeps. */
  changes: Change[];
  takeover: PlannedTakeover | undefined;
}

/** Yields the findings, notes and warnings of a deployment, and returns its plan. Throws as `deployStack`. */
export async function* planStack(
  context: StackContext,
  request: StackRequest,
): AsyncGenerator<StackEvent, PlannedStack> {
  const facts = yield* gatherFacts(context, request);

  const plan = await compute(context, () => planDeployment(request, facts));
  yield* plan.warnings;

  const changes = await changesToWrite(context, request, facts.changes, plan);
  await checkChanges(context, request, { facts, plan, changes });

  const { stack, takeOver } = request;
  const project = facts.composeProject;
  const takeover = project && takeOver && planTakeover(project, { stack, ...takeOver }, servicesOf(changes));
  return { facts, plan, changes, takeover };
}

/**
 * Returns the changes to write: with the direct changes of users (drift) that the plan keeps, and for a rollback
 * without pauses. For an edit, it adds notes about failed revisions that it builds on.
 */
async function changesToWrite(
  context: OpContext,
  { basis }: StackRequest,
  compared: readonly Change[],
  { withDrift }: FilesPlan,
): Promise<Change[]> {
  const changes: Change[] = [];
  for (const change of compared) {
    const merged = isService(change) ? withDrift.get((change.record as Service).name) : undefined;
    changes.push(merged ? await withRecord(context, change, merged) : change);
  }
  if (basis.type === 'rollback') return Promise.all(changes.map((change) => asRollback(context, change)));
  if (basis.type === 'edit') await noteFailedBases(context, changes);
  return changes;
}

/** Plans a change again for another record. Its notes stay, unless nothing changes any more. */
async function withRecord(context: OpContext, change: Change, record: Service): Promise<Change> {
  const { manifest, notes } = change;
  const options = { whole: true, supplied: manifest.supplied ?? [] };
  const [replanned = change] = await planChanges(context, [{ ...manifest, record }], options);
  return { ...replanned, notes: replanned.verdict === 'unchanged' ? [] : notes };
}

/** Returns the change of a rollback, which ends a pause and needs no promotion. */
async function asRollback(context: OpContext, change: Change): Promise<Change> {
  if (!isService(change) || change.verdict !== 'update') return change;
  const service = change.record as Service;
  const record = await withoutHolds(context, service, change.base as Service);
  if (record === service) return change;

  const notes = [...change.notes, ...(updateSettingsOf(service).paused ? ['its paused rollout continues'] : [])];
  return { ...change, manifest: { ...change.manifest, record }, record, notes };
}

/** Throws `invalid_argument` if a service would take what is not the stack's, endanger data, or fail to start. */
async function checkChanges(
  context: OpContext,
  request: StackRequest,
  { changes, facts, plan }: Omit<PlannedStack, 'takeover'>,
): Promise<void> {
  const { basis, origin, prune, stack } = request;
  const { otherServices, trust, volumeFacts } = facts;

  // The user has named host names for these, and the deployment is pointless without them.
  if (origin?.type === 'template' || origin?.type === 'overrides')
    await refuseTakenRoutes(context, changes, prune === true ? unlistedServices(facts) : []);
  const variables = trust.hasUntrustedInput ? trust.deployerVariables : [];
  await refuseBeyondStack(context, stack, untrustedChanges(request, facts, changes), { basis, variables });

  await refuseSecondWriters(context, changes.filter(isService), volumeFacts, otherServices);
  await checkLeftData(context, changes.filter(isService), volumeFacts);
  await refuseUnstartable(context, changes, [...plan.deleted.replaced, ...plan.deleted.dropped], facts);
}

/**
 * Returns the changes that another author may have shaped: all of them for untrusted input or a template, and otherwise
 * only what the stack's stored overrides add. The database jobs that the user has asked for are left out.
 */
function untrustedChanges({ basis }: StackRequest, { overrides, trust }: Facts, changes: readonly Change[]): Change[] {
  const chosenJobs = basis.type === 'edit' ? (basis.jobs ?? []) : [];
  const others = changes.filter(({ manifest }) => !chosenJobs.includes(manifest.ids[0] ?? ''));
  return trust.hasUntrustedInput || basis.type === 'template' ? others : addedChanges(overrides, others);
}

/** Returns the changes of services, each with only what the overrides add to it. */
function addedChanges(overrides: Overrides, changes: readonly Change[]): Change[] {
  const byName = new Map(changes.filter(isService).map((change) => [(change.record as Service).name, change]));
  const added = addedByOverrides(overrides, servicesOf(changes), (name) => byName.get(name)?.verdict === 'create');
  return [...byName].flatMap(([name, change]) =>
    added.has(name) ? { ...change, record: added.get(name) as Service } : [],
  );
}
