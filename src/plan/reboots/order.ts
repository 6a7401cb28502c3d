// Decides which machines `node reboot` reboots or `node update-os` updates, in which order, and what the operator must
// accept. Pure.
// Guarantees: refuses before the first machine changes. A run that has stopped continues, and reboots no machine twice.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { isGlobal } from '#model/apps/defaults.ts';
import { machineUseOf } from '#model/apps/machine-use.ts';
import { intentOf } from '#model/nodes/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { createContext, type PlanContext } from '#plan/placement/context.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { type LeftOver, leftOnNodes } from '#plan/placement/drain.ts';
import { isPlaceable } from '#plan/nodes/node-health.ts';
import { lacksDriver, lacksImage, remapRefusal } from '#plan/placement/filters.ts';
import { allows } from '#plan/placement/constraints.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isKnown, type Known } from '#plan/core/finding.ts';
import { type OsFacts, rebootCauses } from './needs-reboot.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';
import { tiesOf } from '#plan/volumes/placement.ts';
import {
  downWithout,
  lacksUpdater,
  rebootRefusal,
  type RebootStep,
  runsOn,
  stayingInstancesOf,
  stopsStore,
  type Voter,
} from './impact.ts';
import { awaitsAdmission, isRebooting } from './record.ts';
import { sendersFor } from '#plan/images/sources.ts';

export interface RebootPlan extends WithActions {
  steps: RebootStep[];
  /** Sentences about nodes that are skipped, or were begun before. */
  notes: string[];
  /** What the operator must accept. */
  warnings: string[];
}

export interface RebootRequest {
  nodes: readonly Node[];
  /** The operator has not named them: those that can never reboot are skipped. */
  isAll: boolean;
  /** The nodes update their operating systems, and reboot only if that needs it. */
  isUpdate: boolean;
  /** Only the nodes that need it reboot. */
  systems: ReadonlyMap<string, Known<OsFacts>> | undefined;
  /** Undefined if they are unknown. */
  voters: readonly Voter[] | undefined;
  /** Id of the machine that runs the command. */
  machine: string | undefined;
}

/** A later run is a new one. */
const continuesMs = 12 * 3_600_000;

/**
 * Finds the requested nodes with which a recent run has begun: first those that have returned, then those that reboot
 * now. `doneStepOf` returns the step with which that run has finished a node.
 */
function findBegun({ nowMs, tables }: ClusterSnapshot, { isUpdate, nodes }: RebootRequest) {
  const isRecent = (at: string): boolean => nowMs - (parseTimestamp(at) ?? 0) < continuesMs;
  const previous = tables.reboot?.record;
  const continuesPrevious = previous && previous.outcome !== 'done' && isRecent(previous.since);
  const doneSteps = continuesPrevious ? previous.steps.slice(0, previous.done) : [];

  // An update need not skip a machine that is done: its check finds nothing to install.
  const doneStepOf = ({ node_id: id }: Node): RebootStep | undefined =>
    doneSteps.find((step) => step.node_id === id && !isUpdate && step.update === undefined);
  const isAwaited = ({ reboot }: Node): boolean =>
    reboot?.phase === 'returned' && isRecent(reboot.requested_at) && (reboot.update !== undefined) === isUpdate;
  const hasReturned = (node: Node): boolean =>
    !isRebooting(node) && (doneStepOf(node) !== undefined || isAwaited(node));

  return { begun: [...nodes.filter(hasReturned), ...nodes.filter(isRebooting)], doneStepOf };
}

/**
 * Returns the steps of a new run, one for each node, with the warnings that the operator must accept. Nodes with which
 * a recent run has begun come first. Throws `conflict`, `policy_refused` and `unsupported`.
 */
export function planReboot(snapshot: ClusterSnapshot, request: RebootRequest): RebootPlan {
  const { nowMs, tables } = snapshot;
  const allNodes = [...tables.nodes.values()].map(({ record }) => record);
  const { isUpdate } = request;
  refuseOtherReboot(tables, request.nodes, isUpdate);

  const { begun, doneStepOf } = findBegun(snapshot, request);
  const notes = begun.map((node) => `${node.node_id} ${howBegun(node, isUpdate)} the previous run`);
  const notBegun: Node[] = [];
  for (const node of request.nodes.filter((candidate) => !begun.includes(candidate))) {
    const skip = whySkipped(snapshot, request, node);
    if (skip === undefined) notBegun.push(node);
    else notes.push(`${node.node_id} is skipped: ${skip}`);
  }

  // Without this refusal, the command would succeed on a cluster that can't update any machine.
  const areAllSkipped = begun.length + notBegun.length === 0;
  const refusal = isUpdate && areAllSkipped && request.nodes[0] && rebootRefusal(tables, request.nodes[0], true);
  if (refusal) throw refusal;
  const loss = notBegun.length > 0 && massLossRefusal('reboot a node', allNodes);
  if (loss) throw loss;

  // A member of the store whose machine reboots now counts as healthy: the run waits for it before the next machine.
  const voters = (request.voters ?? []).map((voter) => ({
    ...voter,
    isHealthy: voter.isHealthy || begun.some((node) => runsOn(voter, node)),
  }));

  // Workers come first, then the members of the store, and last the machine that runs the command.
  const runsCommand = (node: Node): boolean => request.machine !== undefined && node.machine_id === request.machine;
  const rank = (node: Node): number => (runsCommand(node) ? 2 : Number(voters.some((voter) => runsOn(voter, node))));
  const nodes = [...begun, ...notBegun.toSorted((node, another) => rank(node) - rank(another))];

  const context = createContext(snapshot);
  const remainingByNode = leftOnNodes(tables, new Set(nodes.map(({ node_id: id }) => id)));
  const warnings: Advice[] = [];
  const steps = nodes.map((node): RebootStep => {
    const { node_id: id, reboot } = node;
    const bootId =
      (begun.includes(node) ? (reboot ?? doneStepOf(node)) : tables.liveness.get(id)?.record)?.boot_id ?? '';
    const continues = begun.includes(node) && !checksAgain(node);
    const update = isUpdate && { update: (continues ? reboot?.update : undefined) ?? timestamp(nowMs) };
    const stepFields = { node_id: id, boot_id: bootId, ...update };
    // Its reboot is ordered or over, so the operator has nothing more to accept.
    if (continues && reboot?.phase !== 'draining' && reboot?.phase !== 'updating')
      return { ...stepFields, down: [], stops_store: false };
    const instancesOnNode = remainingByNode.get(id) ?? [];
    const staying = [
      ...instancesOnNode.filter((leftover) => !canMove(context, node, leftover)),
      ...(isRebooting(node) ? stayingInstancesOf(tables, instancesOnNode) : []),
    ];
    const step = { ...stepFields, down: downWithout(tables, staying).sort(), stops_store: stopsStore(voters, node) };
    warnings.push(
      ...consequencesOf(node, step, runsCommand(node)).map(
        (text) => advise`${isUpdate ? 'if' : 'while'} ${id} reboots, ${text}`,
      ),
    );
    return step;
  });
  const storeWarnings = notBegun.length > 0 ? warnAboutUnknownMembers(request.voters, allNodes) : [];
  return { steps, notes, ...warningFields([...warnings, ...storeWarnings]) };
}

/**
 * Checks whether a node has installed the update of a run that has stopped. The operator may have published a fix
 * since.
 */
function checksAgain({ os_update: report, reboot }: Node): boolean {
  if (reboot?.update === undefined || report?.state === 'failed') return false;
  return (
    reboot.phase === 'returned' ||
    (reboot.phase === 'updating' && (report?.state === 'installed' || report?.state === 'done'))
  );
}

function howBegun(node: Node, isUpdate: boolean): string {
  if (isUpdate) return 'continues its update from';
  return isRebooting(node) ? 'continues its reboot from' : 'has rebooted already in';
}

/**
 * Throws `conflict` if a node other than the named ones is rebooting, or waits for its turn. A reboot continues no
 * update, nor the reverse. The run of a maintenance window gives way while it waits between two machines.
 */
export function refuseOtherReboot(
  tables: ClusterTables,
  named: readonly { node_id: string }[],
  isUpdate: boolean,
): void {
  const run = tables.reboot?.record;
  const isUnderWay = run && run.outcome === undefined && !run.cancelled && !awaitsAdmission(run);
  const pendingSteps = isUnderWay ? run.steps.slice(run.done) : [];
  const rebooting = [...tables.nodes.values()].flatMap(({ record }) =>
    isRebooting(record) ? { node_id: record.node_id, update: record.reboot?.update } : [],
  );
  const isSameKind = ({ update }: { update?: string | undefined }): boolean => (update !== undefined) === isUpdate;
  const other = [...pendingSteps, ...rebooting].find(
    (reboot) => !isSameKind(reboot) || !named.some(({ node_id: id }) => id === reboot.node_id),
  );
  if (!other) return;
  const kind = other.update === undefined ? 'reboot' : 'update';
  const cancelRun =
    other.update === undefined
      ? commandFor('cancelActivity', { kind: 'reboot' })
      : commandFor('cancelActivity', { kind: 'os-update' });
  const cancel = pendingSteps.length > 0 ? cancelRun : commandFor('uncordonNode', { node: other.node_id });
  throw new PhotonError('conflict', `the ${kind} of node/${other.node_id} has not ended`, {
    next: advise`${isSameKind(other) ? 'Name that node too' : 'Finish it first'}, or cancel its ${kind}: ${cancel}`,
  });
}

/** Returns why a reboot skips a node; undefined if it does not. Throws if the node should reboot, but can't. */
function whySkipped(
  { tables }: ClusterSnapshot,
  { isAll, isUpdate, systems }: RebootRequest,
  node: Node,
): string | undefined {
  const { node_id: id, state = 'pending' } = node;
  if (isAll && state === 'pending' && !tables.liveness.has(id)) return 'it has no agent yet';
  const refusal = rebootRefusal(tables, node, isUpdate);
  if (isAll && refusal?.code === 'policy_refused')
    return node.policy?.reboot === false ? 'its policy allows no reboot' : lacksUpdater;
  const system = systems?.get(id);
  if (system && isKnown(system) && rebootCauses(system.value).length === 0) return 'it needs no reboot';
  if (refusal) throw refusal;
  if (system && !isKnown(system))
    throw new PhotonError('conflict', `could not check whether a node needs a reboot: ${system.unknown}`, {
      next: 'Repair it, or name only the other nodes',
    });
  return undefined;
}

/**
 * Checks whether an instance could move to another node. Only the drain shows whether one has room: if none has, the
 * reboot stops, unless the operator has accepted the service's downtime.
 */
function canMove(context: PlanContext, from: Node, { instance, record, service }: LeftOver): boolean {
  const { assignments, services } = context.snapshot.tables;
  const desired = services.get(service)?.record;
  if (!record || !desired?.run || isGlobal(desired) || record.pinned) return false;
  const assignment = assignments.get(service)?.get(context.key('assignment', record.node_id, service, instance));
  if (tiesOf(context, assignment?.record).length > 0) return false;
  const { placement = {}, run } = desired;
  const isDrained = (isRebooting(from) ? from.reboot?.intent : intentOf(from)) === 'draining';
  // A joiner runs where its target does.
  const placingRun = run.join ? services.get(run.join.service)?.record.run : run;
  if (!isDrained && machineUseOf(placingRun) !== undefined) return false;
  const senders = sendersFor(context.snapshot.tables, service, run.image);
  return context.nodes.known.some((view) => {
    const node = view.entry?.record;
    if (
      !node ||
      view.id === record.node_id ||
      !(isPlaceable(view) || (isRebooting(node) && node.reboot?.intent === 'active'))
    )
      return false;
    const canRun = !lacksDriver(node, driverOfRun(run)) && remapRefusal(node, run) === undefined;
    return allows(placement, node) && canRun && !lacksImage(node, run, senders);
  });
}

/** Lists what is affected while a node reboots. */
function consequencesOf(
  { ip, roles }: Node,
  { down, stops_store: stops, update }: RebootStep,
  runsCommand: boolean,
): (string | Advice)[] {
  const follow =
    update === undefined
      ? commandFor('followActivity', { kind: 'reboot' })
      : commandFor('followActivity', { kind: 'os-update' });
  return [
    down.length > 0 && `these services are down, because their instances can't move: ${down.join(', ')}`,
    roles?.includes(ingressRole) === true && `its routes do not respond at ${ip}`,
    stops && 'the store has no quorum: apps on other machines continue, but nothing can be changed or replaced',
    runsCommand &&
      advise`this command ends, because it runs there. The controller continues; for the result: ${follow}`,
  ].filter((text) => text !== false);
}

function warnAboutUnknownMembers(voters: readonly Voter[] | undefined, nodes: readonly Node[]): string[] {
  if (!voters) return ['the members of the store are unknown, so a reboot may stop it'];
  const hosts = voters
    .filter((voter) => !nodes.some((node) => runsOn(voter, node)))
    .map((voter) => voter.hosts[0] ?? 'an unknown address');
  return hosts.length === 0
    ? []
    : [`no node has the address of the store at ${hosts.join(', ')}; if it runs on one, a reboot may stop it`];
}
