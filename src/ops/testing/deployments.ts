// A controller for tests without nodes: it takes the real steps of a deployment that need no instance.
import { keyOf } from '#model/core/keys.ts';
import { type StatusChange, statusAfter } from '#model/stacks/deployments.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { takeStep } from '#ops/stacks/carry-out.ts';
import { readHistory } from '#ops/stacks/record.ts';
import { deleteRecordsOf } from '#ops/stacks/write-records.ts';
import { readRecord } from '#ops/store/read.ts';
import type { Principal } from '#plan/access/principal.ts';
import { type DeploymentStep, nextStep } from '#plan/stacks/deployment-steps.ts';

/** What the nodes would make of a deployment. By default, all images exist and all services become ready. */
export type Verdict = (step: DeploymentStep) => StatusChange | 'waits' | undefined;

/** The options of `carryOutDeployments`. */
export interface StandInOptions {
  verdict?: Verdict | undefined;
  /** Returns the context of an author. By default, it has the author's name, and the store checks no role. */
  contextOf?: (principal: Principal) => SecretsContext;
}

/** Carries out the deployments of a stack until they have ended, or wait. */
export async function carryOutDeployments(
  context: SecretsContext,
  stack: string,
  { contextOf = (principal) => ({ ...context, operator: principal.name, principal }), verdict }: StandInOptions = {},
): Promise<void> {
  for (;;) {
    const record = await readRecord(context, 'stack', [stack]);
    const history = await readHistory(context, record ?? { stack });
    const step = nextStep(record, history);
    const given = step && verdict?.(step);
    if (!step || given === 'waits') return;

    const { deployment, type } = step;
    const author = contextOf({ name: deployment.created_by, roles: deployment.roles });
    const assumed = !given && type.startsWith('verifying') ? await assumeReady(author, step) : undefined;
    const change = given ?? assumed ?? (await takeStep(step, { context: author, history, guards: [] }));
    const status = statusAfter(
      deployment,
      change.state === 'preparing' || change.state === 'backing_up' ? { ...change, state: 'rolling_out' } : change,
      context.clock.now(),
    );
    const key = keyOf(context.clusterId, 'deployment-status', stack, String(deployment.number));
    await context.store.transact([], [{ type: 'put', key, value: encodeRecord(status) }]);
  }
}

async function assumeReady(context: SecretsContext, { deployment, type }: DeploymentStep): Promise<StatusChange> {
  if (type === 'verifying_rollback') return { state: 'rolled_back' };
  const { dropped: services, dropped_policies: policies, stack, unused_secrets: secrets } = deployment;
  await deleteRecordsOf(context, stack, { services, policies, secrets });
  return { state: 'succeeded' };
}
