// Explains a stack: its current deployment, how the latest one has ended, and what blocks its services.
import type { DeploymentStatus } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { describeState, describeStatus, hasOutcome, withStatuses } from '#model/stacks/deployments.ts';
import { describeOrigin } from '#model/stacks/origin.ts';
import { isOneOff } from '#plan/jobs/one-off.ts';
import type { Explanation, WhyInput } from './parts.ts';
import { explain } from './why.ts';

/** Each explanation of a service may plan the cluster again. */
const maxExplainedServices = 10;

/** Returns the explanation of a stack; undefined if it has neither a record nor a service. */
export function explainStack(input: WhyInput, stack: string): Explanation | undefined {
  const { deployments, deploymentStatuses, services, stacks, statuses } = input.snapshot.tables;
  const own = [...services.values()].flatMap(({ record }) =>
    record.stack === stack && !isOneOff(record) ? record : [],
  );
  if (own.length === 0 && !stacks.has(stack)) return undefined;

  const history = withStatuses(
    [...(deployments.get(stack)?.values() ?? [])].map(({ record }) => record),
    [...(deploymentStatuses.get(stack)?.values() ?? [])].map(({ record }) => record),
  );
  const [latest] = history;
  const current = history.find(({ number }) => number === stacks.get(stack)?.record.deployment);
  const desired = current
    ? `deployment ${current.number} by ${current.created_by}: ${describeOrigin(current.origin)}`
    : 'the records of its services';
  const actual = own.flatMap(({ kind, name }) => {
    const status = statuses.get(name)?.record;
    return kind === 'job' ? [] : `${name}: ${status?.ready ?? 0}/${status?.desired ?? 0} ready`;
  });
  if (latest) actual.unshift(`deployment ${latest.number}: ${withoutCause(latest.status)}`);

  const troubled = own.filter(({ name }) => {
    const status = statuses.get(name)?.record;
    if (!status) return true;
    // Outdated instances may serve while their replacements fail.
    const lacksInstances = Math.min(status.ready, status.updated) < status.desired;
    return lacksInstances || status.blocked.length + status.conditions.length > 0;
  });
  const explanations = troubled
    .slice(0, maxExplainedServices)
    .flatMap(({ name }) => explain(input, { kind: 'service', ids: [name] }) ?? []);
  const blocked = explanations.flatMap((explanation) => explanation.blocked);
  const { advice = adviceOn('deployment_partial', {}, { stack }), failure, since } = latest?.status ?? {};
  if (failure && since !== undefined)
    blocked.unshift({
      subject: `stack/${stack}`,
      reason: 'deployment_failed',
      message: failure.message,
      since,
      advice,
    });

  const isOpen = latest !== undefined && !hasOutcome(latest.status);
  const settled = failure ? 'nothing, until the next deployment' : 'nothing to do, as it matches the desired state';
  const idle = explanations.some((explanation) => explanation.blocked.length > 0) ? 'see its services' : settled;
  const next = [{ action: isOpen ? `the controller continues deployment ${latest.number}` : idle, when: 'now' }];
  return { kind: 'stack', id: stack, desired: [desired], actual, blocked, next, history: [] };
}

/** The cause of a failure is listed among the obstacles. */
function withoutCause(status: DeploymentStatus | undefined): string {
  return status?.failure ? [describeState(status), status.message].filter(Boolean).join('; ') : describeStatus(status);
}
