// The step in which the controller rehearses a deployment: it clones the stack as it runs, and deploys the new files
// there. The clone is disposable, and controller/stacks/disposables.ts deletes it.
// Guarantees: changes nothing of the stack itself, and can be repeated at any point.
import { type Advice, adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { DeploymentStatus, Stack } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { listed } from '#model/core/phrases.ts';
import {
  hasOutcome,
  isRolledOut,
  type KeptDeployment,
  maxStepMs,
  type StatusChange,
} from '#model/stacks/deployments.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { mirroredEntry, mirroredHistory } from '#ops/store/mirrored-records.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type Row, waitRows } from '#ops/store/wait-rows.ts';
import { partsOf } from '#plan/backups/stack-backups.ts';
import { unclonedData } from '#plan/stacks/clones.ts';
import { stateAfter } from '#plan/stacks/preparation.ts';
import { refuseAsParent } from '#plan/stacks/previews.ts';
import {
  evaluateRehearsal,
  failedRehearsalStaysMs,
  rehearsalName,
  unsavedDatabases,
  type Verdict,
} from '#plan/stacks/rehearsal.ts';
import { type CloneInput, createClone, requestCloneBackup } from './clone.ts';
import { deployCopy } from './clone-content.ts';
import { deleteDisposable } from './disposables.ts';
import { readStackRecord, readStackState } from './record.ts';

/** Has the roles of the deployment's author, and is an operator of the clone. */
type RehearsalContext = AgentsContext & SecretsContext;

/**
 * Takes the next step of a rehearsal, and returns the deployment's next status. Throws `conflict` if the step must be
 * repeated, and as `createClone`.
 */
export async function rehearse(context: RehearsalContext, deployment: KeptDeployment): Promise<StatusChange> {
  const { number, stack, status, uid } = deployment;
  const name = rehearsalName(stack);
  const { lineage, record: parent } = await readStackState(context, stack);
  refuseAsParent(parent, 'a rehearsal');
  const running = lineage.find((kept) => isRolledOut(kept) && kept.number > (parent.cancelled ?? 0));

  const { tables } = (await readSnapshot(context)).snapshot;
  // Each later step has a message.
  if (status?.message === undefined) {
    const unsaved = unsavedDatabases(tables, deployment);
    if (unsaved.length > 0)
      return unverified(`the stack's backup lacks ${listed(unsaved)}`, 'include that data in the backups');

    await cloneForRehearsal(context, deployment, running?.number ?? number);
    return { state: 'rehearsing', message: `cloning the stack as ${name}` };
  }

  await awaitClone(context, name, forEverMs, (record, latest) => {
    const hasEnded = hasOutcome(latest) || latest?.state === 'paused';
    return !record || hasEnded || record.clone?.problem !== undefined;
  });
  const { history, record } = await readStackState(context, name);
  const { clone } = record;
  if (clone?.created_for !== uid || record.cancelled) return failed({ message: `a user has deleted ${name}` });

  const [latest, before] = history;
  if (clone.awaits_data) {
    const problem = clone.problem ?? latest?.status?.failure?.message ?? 'its deployment has ended';
    return failed({ message: `${name} did not get the data: ${problem}` });
  }

  const uncloned = unclonedData(tables, stack, partsOf(tables, stack));
  if (before || !running) return afterVerdict(deployment, evaluateRehearsal(latest, before, tables), uncloned);

  // Even if the running files have failed there: the new ones may be their fix.
  const deployed = await follow(deployCopy(context, { from: stack, deployment: number, name }), () => undefined);
  if (deployed.some(({ kind }) => kind === 'deployment'))
    return { state: 'rehearsing', message: `deploying to ${name}` };
  return afterVerdict(deployment, evaluateRehearsal(undefined, latest, tables), uncloned);
}

/** Creates the clone of a rehearsal with the stack's data and one of its deployments, in place of an earlier one. */
async function cloneForRehearsal(context: RehearsalContext, { stack, uid }: KeptDeployment, deployment: number) {
  const name = rehearsalName(stack);
  const earlier = await readStackRecord(context, name);
  if (earlier?.clone?.created_for === uid) await deleteDisposable(context, earlier);
  else if (earlier?.clone?.is_disposable) await awaitClone(context, name, maxStepMs, (record) => !record);

  const clone = withoutUndefined<CloneInput['clone']>({
    of: stack,
    backup: await requestCloneBackup(context, stack),
    is_disposable: true,
    created_for: uid,
  });
  await follow(createClone(context, { name, clone, secretsFrom: stack, deployment }), () => undefined).catch(
    (thrown: unknown) => {
      // As a conflict, it would be retried without end.
      if (asPhotonError(thrown).code !== 'already_exists') throw thrown;
      throw new PhotonError('invalid_argument', `the name ${name} is in use`, {
        next: 'Delete the stack, the secrets and the volumes with that name, or deploy without --rehearse',
      });
    },
  );
}

/** Waits for a state of a clone and of its latest deployment. Throws `conflict` if it is interrupted. */
async function awaitClone(
  context: RehearsalContext,
  name: string,
  timeoutMs: number,
  isReached: (record: Stack | undefined, latest: DeploymentStatus | undefined) => boolean,
): Promise<void> {
  const { clusterId } = context;
  const evaluate: Row['evaluate'] = (mirror) => {
    const record = mirroredEntry(clusterId, mirror, 'stack', name)?.record;
    const latest = mirroredHistory(clusterId, mirror, name)[0]?.status;
    return { state: isReached(record, latest) ? 'done' : 'waiting', text: '' };
  };
  const watched = [
    keyOf(clusterId, 'stack', name),
    prefixOf(clusterId, 'deployment', name),
    prefixOf(clusterId, 'deployment-status', name),
  ];
  const { outcome } = await follow(
    waitRows(context, { rows: [{ name, evaluate }], watched }, timeoutMs),
    () => undefined,
  );
  if (outcome === 'timed_out') throw new PhotonError('invalid_argument', `the earlier ${name} could not be deleted`);
  if (outcome !== 'done') throw new PhotonError('conflict', `could not observe ${name}`);
}

/** Returns the status after a rehearsal. `uncloned`: the stack's data that its clone did not get. */
function afterVerdict(deployment: KeptDeployment, verdict: Verdict, uncloned: readonly string[]): StatusChange {
  const gap = uncloned.length > 0 ? `; its clone lacked the data of ${listed(uncloned)}` : '';
  if (verdict.type === 'passed') return { ...stateAfter(deployment, 'rehearsal'), rehearsed: verdict.summary + gap };
  if (verdict.type === 'unchecked') return unverified(verdict.why, verdict.remedy);

  const logs = commandFor('stackLogs', { stack: rehearsalName(deployment.stack) });
  return failed(verdict.failure, advise`deploy a fix. The clone stays for ${age(failedRehearsalStaysMs)}: ${logs}`);
}

/** Nothing is written yet, so the rollback only points the stack at its previous deployment. */
function failed(cause: NonNullable<DeploymentStatus['failure']>, advice?: Advice): StatusChange {
  const failure = { ...cause, message: `its rehearsal has failed: ${cause.message}` };
  return { state: 'rolling_back', failure, ...adviceFields(advice) };
}

/** Returns the status after a rehearsal that could not test the change. */
function unverified(why: string, remedy: string | undefined): StatusChange {
  const skip = 'deploy without --rehearse';
  return {
    state: 'rolling_back',
    failure: { message: `its rehearsal could not verify it: ${why}` },
    advice: remedy === undefined ? skip : `${remedy}, or ${skip}`,
  };
}
