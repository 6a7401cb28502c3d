// Explains an instance.
import { desiredOf } from '#model/apps/defaults.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { crashBackoff } from '#plan/core/backoff.ts';
import { blockWaiting } from './placement.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';
import { isAbsent, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { About } from '#model/core/reason-row.ts';
import { editCommand, outputPlace } from '#model/core/commands.ts';
import { explain } from '#model/explain/reasons.ts';
import { failsAt, outlookText, followAttempt, followInstance } from './prediction.ts';
import { assignmentOfInstance, blockBroken, followPlan, releaseCommandOf, replaceAdvice, type Why } from './parts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { sameJson } from '#model/core/json.ts';
import { eventTimeMs } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, serviceSubject } from '#plan/explain/findings/finding.ts';
import { lastCrash } from '#plan/explain/findings/instances.ts';
import { absences } from '#plan/explain/findings/nodes.ts';

/**
 * Adds an instance to an explanation: its desired and actual state, its obstacles (`block…`) and its next steps
 * (`follow…`). Returns false if neither a record nor an assignment of it exists.
 */
export function explainInstance(why: Why, service: string, id: string): boolean {
  const { answer, context, tables } = why;
  const record = tables.instances.get(service)?.get(id)?.record;
  const invalidRecords = (context.invalid.partsOf.get(service) ?? []).filter(({ ids }) => ids['instance_id'] === id);
  const assignment = assignmentOfInstance(why, service, id);
  if (!record && !assignment && invalidRecords.length === 0) return false;
  if (record) {
    answer.desired.push(describeDesired(why, record, assignment));
    answer.actual.push(instanceLine(why, record));
    if (record.restarts !== undefined)
      answer.actual.push(`restarted ${record.restarts} ${record.restarts === 1 ? 'time' : 'times'}`);
  } else
    answer.actual.push(
      invalidRecords.length > 0 ? 'unknown: its record is invalid' : 'its record is missing, its assignment exists',
    );
  for (const invalid of invalidRecords)
    blockBroken(why, invalid, 'the instance does not change', { subject: `${invalid.kind} ${id}` });
  const invalidService = context.invalid.services.get(service);
  if (invalidService) blockBroken(why, invalidService, 'its instances do not change');
  if (record) {
    blockInstance(why, record);
    followInstance(why, record);
    for (const finding of why.findingsOf(serviceSubject(service))) {
      const { reason, slot } = finding;
      if (reason === 'rollout_paused' && isOutdated(why, record)) blockWaiting(why, finding, id);
      // Of the service's other findings, only those of this instance's slot apply.
      if (slot === undefined || slot !== record.slot || reason === 'node_lost' || reason === 'left_node') continue;
      blockWaiting(why, finding);
    }
  }
  followPlan(why, (key) => key.endsWith(`/${service}/${id}`));
  return true;
}

function describeDesired(why: Why, record: ServiceInstance, assignment: Assignment | undefined): string {
  const desired = desiredOf(record);
  if (desired !== 'running') return desired === 'draining' ? 'drained, then removed' : 'stopped at once';
  const slot = record.slot === undefined ? '' : ` in slot ${record.slot}`;
  const revision = record.revision === undefined ? '' : ` of revision ${record.revision}`;
  const outdated = isOutdated(why, record)
    ? `; the desired revision is ${why.tables.statuses.get(record.service)?.record.revision}`
    : '';
  const managed = assignment?.managed === false ? ', started outside PhotonCloud' : '';
  return `running on ${record.node_id}${slot}${revision}${managed}${outdated}`;
}

/** Checks whether an instance's service requests another revision. */
function isOutdated({ tables }: Why, { revision, service }: ServiceInstance): boolean {
  const desired = tables.statuses.get(service)?.record.revision;
  return desired !== undefined && revision !== undefined && desired !== revision;
}

/** Checks whether an instance was last reported as ready by an agent that is silent now. */
function isUnknown({ context }: Why, { node_id: id, state }: ServiceInstance): boolean {
  const { entry, health } = context.nodes.get(id);
  return state === 'ready' && entry !== undefined && ['doubt', 'lost', 'failed'].includes(health);
}

/** Formats an instance as one line, with its node and state. */
export function instanceLine(why: Why, record: ServiceInstance): string {
  const desired = desiredOf(record);
  const endingText =
    desired === 'running' || record.state === 'draining' || record.state === 'gone'
      ? ''
      : `, to be ${desired === 'draining' ? 'drained' : desired}`;
  const node = why.context.nodes.get(record.node_id);
  const where = node.health === 'alive' ? record.node_id : `${record.node_id}, which ${whyNotPlaceable(node)}`;
  if (isUnknown(why, record)) return `${record.instance_id} on ${where}: unknown${endingText}`;
  const text = record.state === 'completed' ? explain('completed').message : record.reason;
  const reason = text === undefined ? '' : `: ${text}`;
  const subset = subsetOf(record);
  const hasSubsets = record.state === 'ready' && assignmentOfInstance(why, record.service, record.instance_id)?.subsets;
  const subsetText = subset === undefined ? (hasSubsets ? ', in no subset' : '') : `, ${subset}`;
  const note = record.state === 'ready' && record.health_note ? `, ${record.health_note}` : '';
  return `${record.instance_id} on ${where}: ${record.state}${subsetText}${note}${endingText}${reason}`;
}

/** Adds what prevents an instance from being ready: the findings of its node, and its own. */
export function blockInstance(why: Why, record: ServiceInstance): void {
  const { instance_id: id, node_id: nodeId, service } = record;
  const node = why.context.nodes.get(nodeId);
  const [instanceFinding] = why.findingsOf(`instance/${service}/${id}`);
  if (instanceFinding?.reason === 'node_deleted') return blockDeleted(why, record, instanceFinding);
  if (isAbsent(node)) return blockAbsentNode(why, record);
  if (node.health === 'unknown') blockInvalidNode(why, record);
  if (node.health === 'doubt') blockDoubtfulNode(why, nodeId, id);
  if (node.health === 'alive' && record.state === 'ready') blockUnreachableEngine(why, record);

  if (!instanceFinding || blockNodeFault(why, record)) return;
  why.block(instanceFinding, {
    retryAt: followFinding(why, record, instanceFinding),
    about: aboutInstance(why, record),
  });
}

/**
 * Adds the next steps that follow from the finding of an instance: it becomes stable or ready, or the agent retries it.
 * Returns the time of its next restart, if that is known.
 */
function followFinding(why: Why, record: ServiceInstance, { reason }: ClusterFinding): string | undefined {
  const { instance_id: id, state } = record;
  if (state === 'draining' || desiredOf(record) !== 'running') return undefined;

  const crash = lastCrash(why.facts, id);
  if (state === 'ready' && crash)
    why.follow(
      `${id} counts as stable, unless it exits again`,
      timestamp(eventTimeMs(crash) + crashBackoff.forgetAfterMs),
    );
  else if (record.reason !== undefined) return followAttempt(why, record, record.reason_code ?? reason, crash);
  else if (reason === 'starting') why.follow(`${id} becomes ready`, 'when its app runs and passes the health check');
  return undefined;
}

function blockInvalidNode(why: Why, { instance_id: id, node_id: node }: ServiceInstance): void {
  const keys = [why.context.key('node', node), why.context.key('liveness', node)];
  const finding = why.findings.find(({ key }) => key !== undefined && keys.includes(key));
  const message = `the record of its node ${node}, or its liveness, is invalid`;
  if (finding) why.block(finding, { subject: id, message });
}

/** Returns the finding of a node whose agent does not report. */
export function absenceOf(why: Why, node: string): ClusterFinding | undefined {
  return why.findingsOf(`node/${node}`).find(({ reason }) => absences.has(reason));
}

/** Adds why a node without its agent does not count as lost: a mass loss, or else that the leader still waits. */
export function blockDoubtfulNode(why: Why, node: string, subject: string): void {
  const massLoss = why.findings.find((finding) => finding.subject === 'cluster' && finding.reason === 'mass_loss');
  const finding = massLoss ?? absenceOf(why, node);
  if (finding) why.block(finding, { subject, about: { node } });
}

/** Adds that the engine of a ready instance does not respond. Its app may still run, but nothing would restart it. */
function blockUnreachableEngine(why: Why, { instance_id: id, node_id: node, service }: ServiceInstance): void {
  const { run } = assignmentOfInstance(why, service, id) ?? {};
  const finding = why
    .findingsOf(`node/${node}`)
    .find(({ details, reason }) => reason === 'engine_unreachable' && run && details?.['driver'] === driverOfRun(run));
  if (finding) why.block(finding);
}

/** These reasons only say that the instance waits for its node. */
const preparing: ReadonlySet<string | undefined> = new Set([
  undefined,
  'certificate_pending',
  'network_pending',
  'sidecar_pending',
]);

/**
 * Adds as an obstacle a fault of the node that keeps an instance from starting there. Returns true if that fault
 * explains it all, because the instance itself only reports that it waits for its node.
 */
function blockNodeFault(why: Why, record: ServiceInstance): boolean {
  const { instance_id: id, node_id: node, reason_code: code, service, state } = record;
  const { run } = assignmentOfInstance(why, service, id) ?? {};
  const fault =
    run && faultsOf(why.context.nodes.get(node).entry?.record ?? {}, driverOfRun(run)).find(({ closes }) => closes);
  if (!fault || state === 'ready' || code === fault.condition.type || code === 'engine_lost') return false;
  if (desiredOf(record) !== 'running' || state === 'draining') return false;

  const finding = why.findingsOf(`node/${node}`).find(({ condition }) => sameJson(condition, fault.condition));
  if (!finding) return false;
  const message = `${node} ${fault.text}: ${finding.message}`;
  why.block(finding, { subject: id, message, about: aboutInstance(why, record) });
  return preparing.has(code);
}

/** Returns the subjects that advice on an instance may name. */
function aboutInstance(why: Why, record: ServiceInstance): Omit<About, 'run'> {
  const { instance_id: id, node_id: node, service } = record;
  const edit = editCommand('service', service);
  const release = releaseCommandOf(why, record);
  return {
    node,
    service,
    instance: `${service}/${id}`,
    edit,
    release,
    output: outputPlace(record),
    replace: replaceAdvice(why, service),
  };
}

/** Explains an instance whose node's record is deleted, so that the controller does not wait for its agent. */
function blockDeleted(why: Why, record: ServiceInstance, finding: ClusterFinding): void {
  const { instance_id: id, node_id: node } = record;
  why.block(finding);
  const leaseMs = 1000 * timingsOf(why.tables.meta?.record).lease_s;
  const fate = outlookText(why, record, 2 * leaseMs);
  if (fate !== undefined) why.follow(fate, why.soon);
  else if (why.tables.liveness.has(node))
    why.follow(`${id} is replaced or removed`, `when the agent of ${node} has stopped too`);
}

/** Adds to an explanation that the node of an instance is absent, and when the instance is replaced. */
function blockAbsentNode(why: Why, record: ServiceInstance): void {
  const { context, tables } = why;
  const node = context.nodes.get(record.node_id);
  const finding = absenceOf(why, node.id);
  if (!finding) return;
  const shown = { subject: record.instance_id, message: `its node ${node.id} ${whyNotPlaceable(node)}` };
  if (node.health === 'lost') return why.block(finding, { ...shown, retryAt: failsAt(why, node.id) });

  // Its service may wait longer than the cluster does.
  const blocked = tables.statuses.get(record.service)?.record.blocked ?? [];
  const replaceAt = blocked.find(({ reason, slot }) => reason === 'node_lost' && slot === record.slot)?.retry_at;
  why.block(finding, { ...shown, retryAt: replaceAt });
  const replaceAtMs = replaceAt === undefined ? undefined : parseTimestamp(replaceAt);
  if (replaceAt === undefined || replaceAtMs === undefined) return;
  const outlook = outlookText(why, record, Math.max(0, replaceAtMs - why.snapshot.nowMs) + 1000);
  if (outlook !== undefined) why.follow(`${outlook}, unless node ${node.id} returns`, replaceAt);
}
