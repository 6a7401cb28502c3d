// Findings of nodes: absent agents, the conditions that they report, cordons and reboots.
import { advise } from '#model/core/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import type { Condition, Node } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain, type ReasonCode } from '#model/explain/reasons.ts';
import { checkMeshPath } from '#model/network/reasons.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { isRouteReport } from '#plan/core/route-reports.ts';
import { versionsIn } from '#plan/install/upgrade/versions.ts';
import { rebootFailure } from '#plan/reboots/advance.ts';
import { isRebooting } from '#plan/reboots/record.ts';
import { windowFailure } from '#plan/reboots/window.ts';
import { earliest, eventTimeMs, type IndexedFacts, lastEvent, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet } from './finding.ts';
import { repeatsRecord } from './records.ts';

/** The reasons of a node whose agent has stopped reporting. */
export const absences: ReadonlySet<string> = new Set<ReasonCode>(['node_doubt', 'node_lost', 'node_failed']);

export function nodeFindings(facts: IndexedFacts): ClusterFinding[] {
  const perNode = recordsOf(facts.tables.nodes).flatMap((node) => {
    const view = facts.nodes.get(node.node_id);
    return [...absenceFindings(facts, node, view), ...reportedFindings(facts, node), ...intentFindings(node, view)];
  });
  return [
    ...perNode,
    ...massLossFindings(facts),
    ...rollingRebootFindings(facts),
    ...windowFindings(facts),
    ...versionFindings(facts),
  ];
}

/**
 * Returns the finding for a node whose agent does not report; none for any other node. It is quiet, so that `problems`
 * does not list it, if the node never had an agent or a restore of the cluster is unconfirmed.
 */
function absenceFindings({ tables }: IndexedFacts, record: Node, view: NodeView): ClusterFinding[] {
  const { conditions, ip, node_id: node } = record;
  if (view.health === 'alive' || view.health === 'unknown') return [];

  const reason = absenceReason(view);
  const lost = conditions?.find(({ type }) => type === 'node_lost');
  const lastHeartbeat = tables.reports.get(node)?.node?.record.last_heartbeat;
  // If the node is a WireGuard peer, a broken path in the mesh may be the cause.
  const isMeshSuspect = tables.peers.has(ip) && reason !== 'node_doubt';
  const advice = isMeshSuspect ? advise`${checkMeshPath}. Otherwise, ${adviceOn(reason, { node })}` : undefined;
  const since = lost?.since ?? lastHeartbeat;
  const about = { edit: editCommand('node', node) };
  const finding = findingOf(`node/${node}`, explain(reason, { node }), { node, since, advice, about });

  // No agent reports to a frozen cluster, which is a finding of its own.
  const isFrozen = tables.meta?.record.restore?.confirmed === false;
  return [isFrozen || reason === 'no_agent' ? quiet(finding) : finding];
}

function absenceReason({ health, state }: NodeView): 'no_agent' | 'node_doubt' | 'node_failed' | 'node_lost' {
  if (state === 'failed') return 'node_failed';
  if (health === 'new') return 'no_agent';
  return health === 'doubt' ? 'node_doubt' : 'node_lost';
}

export const caddyFaults: ReadonlySet<string> = new Set<ReasonCode>([
  'caddy_off',
  'caddy_refused',
  'caddy_too_old',
  'caddy_unreachable',
]);

/** Returns a finding for each condition of a node that no other finding covers. */
function reportedFindings(facts: IndexedFacts, { conditions = [], node_id: node }: Node): ClusterFinding[] {
  const table = facts.tables.ingress.get(node)?.record;
  const hasRoutes = table !== undefined && (table.routes.length > 0 || table.dashboard !== undefined);
  return conditions.flatMap((condition) => {
    const { type } = condition;
    if (type === 'node_lost' || type === 'mass_loss' || isRouteReport(condition)) return [];
    if (repeatsRecord(facts, condition) || isOfPreviousTarget(facts, condition)) return [];

    const finding = conditionFinding(node, condition);
    return caddyFaults.has(type) && !hasRoutes ? { ...finding, severity: 'warning' } : finding;
  });
}

/** Checks whether a condition is about a directory that is no longer a backup target, which its node cannot know. */
function isOfPreviousTarget({ tables }: IndexedFacts, { details = {}, type }: Condition): boolean {
  if (type !== 'backup_target_low') return false;
  return tables.backupTargets.get(String(details['target']))?.record.storage.location !== details['path'];
}

/** By `TYPE/REASON`: the causes that make a condition critical, although its other causes are warnings. */
const criticalCauses: ReadonlySet<string> = new Set(['isolation_off/filter_failed', 'sidecar_problem/port_taken']);

/** Returns the finding for a condition of a node. */
export function conditionFinding(node: string, condition: Condition): ClusterFinding {
  const { reason, type } = condition;
  const about = { edit: editCommand('node', node) };
  const finding = findingOf(`node/${node}`, { ...condition, reason: type }, { node, condition, about });
  return criticalCauses.has(`${type}/${reason}`) ? { ...finding, severity: 'critical' } : finding;
}

/** Returns notices, which `problems` does not list, for a requested reboot and for a cordon of a node. */
function intentFindings(record: Node, { intent }: NodeView): ClusterFinding[] {
  const { node_id: node, reboot } = record;
  const findings: ClusterFinding[] = [];
  if (reboot && isRebooting(record)) {
    const preparation = reboot.update === undefined ? 'reboot_draining' : 'os_update_running';
    const reason = reboot.phase === 'ordered' ? 'reboot_ordered' : preparation;
    findings.push(findingOf(`node/${node}`, explain(reason), { node, since: reboot.requested_at }));
  }
  if (intent === 'cordoned') findings.push(findingOf(`node/${node}`, explain('cordoned', { node }), { node }));
  return findings.map(quiet);
}

/**
 * Returns one finding of the cluster if many nodes are lost at once. It uses the controller's conditions in nodes and
 * service statuses, or else the current health of the nodes.
 */
function massLossFindings({ nodes, tables }: IndexedFacts): ClusterFinding[] {
  const massLossConditions = [...recordsOf(tables.nodes), ...recordsOf(tables.statuses)].flatMap(
    ({ conditions = [] }) => conditions.filter(({ type }) => type === 'mass_loss'),
  );
  const [first] = massLossConditions;
  const reason = first ? { ...first, reason: first.type } : explain('mass_loss', { nodes: nodes.lostCount });
  if (!first && !nodes.massLoss) return [];

  const exampleNode = nodes.known.find(({ health, livenessRevision }) => health === 'doubt' && livenessRevision === 0);
  const since = earliest(massLossConditions.map((condition) => condition.since));
  return [findingOf('cluster', reason, { since, about: exampleNode ? { node: exampleNode.id } : {} })];
}

function windowFindings({ tables }: IndexedFacts): ClusterFinding[] {
  const failure = windowFailure(tables);
  if (!failure) return [];

  const { last_maintenance: last, maintenance_window: window } = tables.meta?.record ?? {};
  const since = failure.reason === 'maintenance_not_started' ? last?.opened_at : window?.since;
  return [findingOf('cluster', failure, { since })];
}

/** For how long an upgrade counts as under way, after an agent has started with the newest version. */
const upgradeMs = 3_600_000;
const maxNamedNodes = 10;

/** Finds the nodes that an upgrade has left behind. */
function versionFindings(facts: IndexedFacts): ClusterFinding[] {
  const [newest, ...older] = versionsIn(facts.all.filter((entry) => entry.ok && entry.kind === 'liveness'));
  if (!newest || older.length === 0) return [];

  const isUpgrading = [...facts.tables.liveness].some(([node, { record }]) => {
    const start = record.version === newest.version && lastEvent(facts, 'node', node, 'agent_started');
    // The node's clock may be ahead.
    return start && Math.abs(facts.nowMs - eventTimeMs(start)) < upgradeMs;
  });
  if (isUpgrading) return [];

  const behind = older.flatMap(({ programs }) => programs).slice(0, maxNamedNodes);
  return [findingOf('cluster', explain('versions_differ', { newest: newest.version, behind }))];
}

/** Finds the failure of the last rolling reboot. It also affects the nodes that still wait. */
function rollingRebootFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  const run = tables.reboot?.record;
  const failure = run && rebootFailure(run, nowMs);
  if (!failure) return [];

  const node = String(failure.details?.['node']);
  const affects = run.steps.slice(run.done).map((step) => `node/${step.node_id}`);
  return [findingOf(`node/${node}`, failure, { node, since: run.since, affects })];
}
