// Explains a stack: its current deployment, how the latest one has ended, and what blocks its services.
import type { DeploymentStatus, Service, ServiceStatus } from '#model/core/generated.ts';
import { describeState, describeStatus, hasOutcome } from '#model/stacks/deployments.ts';
import { describeOrigin } from '#model/stacks/origin.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { createAdviser } from '#plan/explain/findings/advice.ts';
import { recordsOf, withoutUnknown } from '#plan/explain/findings/facts.ts';
import { deploymentsOf } from '#plan/explain/findings/stacks.ts';
import { obstacleOf } from './obstacle.ts';
import type { Explanation, WhyInput } from './parts.ts';
import { explain } from './why.ts';

/** Each explanation of a service may plan the cluster again. */
const maxExplainedServices = 10;

/** Returns the explanation of a stack; undefined if it has neither a record nor a service. */
export function explainStack(input: WhyInput, stack: string): Explanation | undefined {
  const { tables } = input.snapshot;
  const { services, stacks, statuses } = tables;
  const stackServices = [...services.values()].flatMap(({ record }) =>
    record.stack === stack && !isOneOff(record) ? record : [],
  );
  if (stackServices.length === 0 && !stacks.has(stack)) return undefined;

  const history = deploymentsOf(tables, stack);
  const [latest] = history;
  const current = history.find(({ number }) => number === stacks.get(stack)?.record.deployment);
  const desired = current
    ? `deployment ${current.number} by ${current.created_by}: ${describeOrigin(current.origin)}`
    : 'the records of its services';
  const actual = stackServices.flatMap(({ kind, name }) => {
    const status = statuses.get(name)?.record;
    const counts = status ? withoutUnknown(input.facts, name, status) : { desired: 0, ready: 0 };
    return kind === 'job' ? [] : `${name}: ${counts.ready}/${counts.desired} ready`;
  });
  if (latest) actual.unshift(`deployment ${latest.number}: ${withoutCause(latest.status)}`);

  const withProblem = new Set(input.findings.flatMap(({ isQuiet, service }) => (isQuiet ? [] : service)));
  const needingExplanation = stackServices.filter(({ name }) => {
    const status = statuses.get(name)?.record;
    if (!status || withProblem.has(name) || runsOnUnfitNode(tables, name)) return true;
    return lacksInstances(status) || status.blocked.length + status.conditions.length > 0;
  });
  const explanations = needingExplanation
    .slice(0, maxExplainedServices)
    .flatMap(({ name }) => explain(input, { kind: 'service', ids: [name] }) ?? []);
  const adviser = createAdviser(tables);
  const stackObstacles = input.findings
    .filter(({ subject }) => subject === `stack/${stack}` || subject === `takeover/${stack}`)
    .map((finding) => obstacleOf(finding, adviser, { subject: finding.subject }));
  // Each service repeats what blocks the whole cluster.
  const serviceObstacles = explanations.flatMap((explanation) => explanation.blocked);
  const distinct = new Map(serviceObstacles.map((obstacle) => [JSON.stringify(obstacle), obstacle]));
  const blocked = [...stackObstacles, ...distinct.values()];

  const isDeploying = latest !== undefined && !hasOutcome(latest.status);
  const settledText =
    stackObstacles.length > 0 ? 'nothing, until the next deployment' : 'nothing to do, as it matches the desired state';
  const hasUnsettledService =
    serviceObstacles.length > 0 || stackServices.some((service) => isChanging(tables, service));
  const idleText = hasUnsettledService ? 'see its services' : settledText;
  const next = [
    { action: isDeploying ? `the controller continues deployment ${latest.number}` : idleText, when: 'now' },
  ];
  return { kind: 'stack', id: stack, desired: [desired], actual, blocked, next, history: [] };
}

/** Checks whether a service has too few ready instances of its revision. Outdated ones may serve meanwhile. */
function lacksInstances({ desired, ready, updated }: ServiceStatus): boolean {
  return Math.min(ready, updated) < desired;
}

function runsOnUnfitNode({ instances, nodes }: ClusterTables, service: string): boolean {
  return recordsOf(instances.get(service)).some(({ node_id: id }) => isUnfit(nodes.get(id)?.record ?? {}));
}

/** Checks whether a service waits for instances, or its data is being moved, restored or upgraded. */
function isChanging(tables: ClusterTables, { kind, name }: Service): boolean {
  const status = tables.statuses.get(name)?.record;
  if (kind !== 'job' && status && lacksInstances(status) && !status.completed) return true;

  const change = tables.databaseChanges.get(name)?.record;
  if (change && change.outcome === undefined) return true;

  const openMoves = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  return openMoves.some((move) => (move.slots ?? [move]).some(({ service }) => service === name));
}

/** Describes the status of a deployment without the cause of its failure, which is listed among the obstacles. */
function withoutCause(status: DeploymentStatus | undefined): string {
  return status?.failure ? [describeState(status), status.message].filter(Boolean).join('; ') : describeStatus(status);
}
