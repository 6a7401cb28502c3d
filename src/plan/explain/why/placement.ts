// Explains why no node fits one more instance of a service.
import { type Advice, advise, joinAdvice } from '#model/core/advice.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { age } from '#model/core/duration.ts';
import { explain, readReason } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { dependencyWait } from '#plan/apps/services/dependencies.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import { lackText } from '#plan/placement/explain.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { placementRequestOf } from '#plan/placement/request.ts';
import { joinedHomeOf } from '#plan/placement/joins.ts';
import { dataHomeOf } from '#plan/volumes/placement.ts';
import { nodesWithOldCopy } from '#plan/moves/revert.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { editCommand, releaseVolumeCommand, revertCommand } from '#model/core/commands.ts';
import { activeRun, dependencyAdvice, isBound, releaseCommandOf, type Why } from './parts.ts';
import { type NodeSearch, refusingFilters, remedyOf } from './remedy.ts';
import { sendersFor } from '#plan/images/sources.ts';
import { aboutFinding, type ClusterFinding } from '#plan/explain/findings/finding.ts';
import { recordsOf } from '#plan/explain/findings/facts.ts';

const maxNodes = 10;

/**
 * Adds a finding of a service as an obstacle. Its message also says what each node lacks, and its advice names the
 * commands that let the service continue. `subject` replaces the obstacle's label.
 */
export function blockWaiting(why: Why, finding: ClusterFinding, subject?: string): void {
  const { reason, service: name = '', slot } = finding;
  const service = why.tables.services.get(name)?.record;
  const boundInstance = slot === undefined ? undefined : boundIn(why, name, slot);
  const aboutInstance = boundInstance && {
    instance: `${name}/${boundInstance.instance_id}`,
    release: releaseCommandOf(why, boundInstance),
  };
  const run = activeRun(why, name);
  const noNode =
    reason === 'no_node' && service && finding.advice === undefined ? whyNoNode(why, service, slot) : undefined;
  const specificAdvice =
    reason === 'waiting_for_dependency' && service ? dependencyAdvice(why, service) : noNode?.advice;
  const about = { ...aboutInstance, ...(run && { run: `${name}/${run.run_id}` }) };

  const revert = revertAdvice(why, name, finding);
  const mainAdvice = specificAdvice ?? adviceOn(reason, { ...aboutFinding(finding), ...about }, finding.details);
  why.block(finding, {
    ...(subject !== undefined && { subject }),
    message: `${withBackupAge(why, finding)}${noNode?.text ?? ''}`,
    advice: revert === undefined ? specificAdvice : advise`${mainAdvice}; or ${revert}`,
    about,
  });
}

/** Returns the advice for data on a lost node: how to revert to the copy that a move has left behind. */
function revertAdvice({ context, tables }: Why, service: string, { reason, slot }: ClusterFinding): Advice | undefined {
  if (
    slot === undefined ||
    !['local_volume', 'no_node', 'data_on_failed_node', 'data_on_deleted_node'].includes(reason)
  )
    return undefined;
  const home = tables.volumes.get(service)?.get(String(slot))?.record.node_id;
  if (home === undefined || tables.liveness.has(home)) return undefined;
  const commands = nodesWithOldCopy(context, { service, slot }).map((node) =>
    revertCommand(`${service}/${slot}`, node),
  );
  if (commands.length === 0) return undefined;
  return advise`make sure that the machine of ${home} is off, and revert to an outdated copy, without the later writes: ${joinAdvice(commands.slice(0, maxNodes), '; or ')}`;
}

/**
 * Adds the backup's age to a blocked entry's message. A status has only the backup's time: an age would change in each
 * plan.
 */
function withBackupAge({ snapshot }: Why, { details, message, reason }: ClusterFinding): string {
  const at = details?.['backup_at'];
  if (reason === 'local_volume') return `${message}, and has no backup`;
  const known = readReason(reason, details);
  if (known?.code !== 'data_on_failed_node' || typeof at !== 'string') return message;
  return explain(known.code, {
    ...known.details,
    backup_at: `${at}, ${age(snapshot.nowMs - (parseTimestamp(at) ?? 0))} ago`,
  }).message;
}

/**
 * Tries to place one more instance of a service. Returns what each node lacks, as ` (node-2 is cordoned; …)` or empty
 * for a slot that is bound to one node; whether any node fits; and if none does, the advice. Undefined if no node
 * refuses it, or the service runs nothing.
 */
export function whyNoNode(
  why: Why,
  service: Service,
  slot?: number,
): { text: string; advice: string | Advice | undefined; fits: boolean } | undefined {
  const spec = revisionSpecOf(service);
  if (!spec) return undefined;
  const fleet = why.context.fleet();
  const tie = slot === undefined ? undefined : tieOf(why, service, slot);
  const request = placementRequestOf(service, spec, {
    slot: slot ?? 0,
    boundTo: tie?.node,
    isTied: tie !== undefined,
    claims: why.context.disks,
    affinities: why.context.affinitiesOf(service),
    architectures: why.tables.revisions.get(service.name)?.get(requestedIn(why.tables, service))?.record
      .image_architectures,
    senders: sendersFor(why.tables, service.name, spec.run.image),
  });
  const search: NodeSearch = { fleet, request, leave: tie?.leave };
  const refusals = refusingFilters(search);
  if ([...refusals.values()].every((filter) => filter === undefined)) return undefined;
  const texts: string[] = [];
  for (const [id, filter] of refusals) {
    const use = fleet.use(id);
    // Only the controller's message has the true free amounts then.
    if (filter === 'resources' && why.snapshot.isPartial) continue;
    if (filter !== undefined && use) texts.push(lackText(why.context, filter, use, request));
  }
  const more = texts.length > maxNodes ? [`and ${texts.length - maxNodes} more nodes do not fit`] : [];
  const fits = [...refusals.values()].includes(undefined);
  const text = tie || texts.length === 0 ? '' : ` (${[...texts.slice(0, maxNodes), ...more].join('; ')})`;
  return { text, advice: fits ? undefined : remedyOf(why, search, refusals), fits };
}

/** Returns the node that a slot is bound to, and how to start it elsewhere. */
function tieOf(why: Why, service: Service, slot: number): { node: string; leave: string | Advice } | undefined {
  const withoutData = 'start elsewhere without its data';
  const bound = boundIn(why, service.name, slot);
  if (bound) return { node: bound.node_id, leave: advise`${withoutData}: ${releaseCommandOf(why, bound)}` };
  const subject = { service: service.name, slot, run: service.run };
  const dataHome = joinedHomeOf(why.context, subject, dataHomeOf(why.context, subject));
  if (!dataHome || !('node' in dataHome) || dataHome.isOptional) return undefined;
  // The service must run beside the one whose network or processes it shares.
  if ('joins' in dataHome)
    return {
      node: dataHome.node,
      leave: advise`move ${dataHome.joins} to another node: ${editCommand('service', dataHome.joins)}`,
    };
  const { node, volume } = dataHome;
  const sharedData = why.context.sharedVolumes().dataAt(subject, node);
  // Other services still use the data there.
  if (sharedData.length > 0 && !isAbsent(why.context.nodes.get(node)))
    return {
      node,
      leave: advise`${withoutData}, by another name of its volume: ${editCommand('service', service.name)}`,
    };
  return { node, leave: advise`${withoutData}: ${releaseVolumeCommand(...new Set([volume, ...sharedData]))}` };
}

/**
 * Adds what would prevent a service from starting an instance: a dependency, or else that no node fits. Returns whether
 * there is an obstacle.
 */
export function blockStart(why: Why, subject: string, service: Service): boolean {
  const wait = dependencyWait(why.context, service);
  const noNode = wait === undefined ? whyNoNode(why, service) : undefined;
  if (wait !== undefined) why.note(subject, wait, { advice: dependencyAdvice(why, service) });
  else if (noNode?.fits === false)
    why.note(subject, { reason: 'no_node', message: `no node fits${noNode.text}` }, { advice: noNode.advice });
  return wait !== undefined || noNode?.fits === false;
}

/** Returns the instance of a slot if only the operator may move it. */
function boundIn(why: Why, service: string, slot: number): ServiceInstance | undefined {
  const records = recordsOf(why.tables.instances.get(service));
  return records.find(
    (instance) =>
      instance.slot === slot &&
      instance.job === undefined &&
      isBound(why, instance) &&
      why.tables.nodes.has(instance.node_id),
  );
}
