// Explains a node.
import { emptyText, whyStillOnNode, leftOnNodes } from '#plan/placement/drain.ts';
import { whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { whyNoNode } from './placement.ts';
import { editCommand } from '#model/core/commands.ts';
import { failsAt, followInstance } from './prediction.ts';
import { blockDoubtfulNode, blockInstance } from './instance.ts';
import { explainFloating } from './floating-address.ts';
import { awaitsFloatingAddress } from '#plan/ingress/floating-address.ts';
import { explainMoves, explainRebalance } from './moves.ts';
import { blockBroken, blockCertificate, blockForService, followPlan, releaseCommandOf, type Why } from './parts.ts';
import { explainTurn } from '#plan/reboots/advance.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { ClusterFinding } from '#plan/explain/findings/finding.ts';

const maxLeft = 12;

/**
 * Adds a node to an explanation: its desired and actual state, the obstacles (`block…`) of the node and its instances,
 * and the next steps (`follow…`). Returns false if it has no record.
 */
export function explainNode(why: Why, id: string): boolean {
  const { answer, context, tables } = why;
  const invalidRecord = context.invalid.nodes.get(id);
  const entry = tables.nodes.get(id);
  if (!entry && !invalidRecord) return false;
  const view = context.nodes.get(id);
  const instances = instancesOn(why, id);
  answer.desired.push(invalidRecord ? 'unknown: its record is invalid' : describeDesired(view));
  answer.actual.push(stateLine(view, instances.length));
  if (entry?.record.container_engine !== undefined)
    answer.actual.push(`${entry.record.container_engine} runs its containers`);
  const wireguardPeer = tables.peers.get(entry?.record.ip ?? '')?.record;
  if (wireguardPeer?.endpoint !== undefined)
    answer.actual.push(
      `at ${wireguardPeer.address} in the WireGuard mesh, and at ${wireguardPeer.endpoint} outside it`,
    );

  if (invalidRecord) blockBroken(why, invalidRecord, 'nothing on the node changes');
  blockLiveness(why, id);
  for (const finding of why.findingsOf(`node/${id}`)) blockNodeFinding(why, id, finding);
  if (entry?.record.floating) explainFloating(why, entry.record);
  explainMoves(why, ({ from, to }) => from === id || to === id);
  explainRebalance(why, ({ from, to }) => from === id || to === id);
  explainRollingReboot(why, id);
  if (view.intent === 'draining') blockDrain(why, view);
  else if (view.health === 'alive') for (const { record } of instances) blockInstance(why, record);

  followPlan(
    why,
    (key) =>
      key.endsWith(`nodes/${id}`) ||
      key.includes(`/assignments/${id}/`) ||
      instances.some(({ key: instanceKey }) => instanceKey === key),
  );
  const failsAtTime = failsAt(why, id);
  if (failsAtTime !== undefined && instances.length === 0)
    why.follow(`node ${id} counts as failed unless its agent returns`, failsAtTime);
  for (const { record } of instances) followInstance(why, record);
  return true;
}

/** Adds the progress of a running rolling reboot to an explanation, if it has not finished with this node yet. */
function explainRollingReboot(why: Why, id: string): void {
  const run = why.tables.reboot?.record;
  if (!run?.steps.slice(run.done).some(({ node_id: node }) => node === id)) return;
  if (run.outcome === undefined) why.answer.actual.push(explainTurn(run).message);
}

function instancesOn({ tables }: Why, id: string) {
  return entriesOf(tables.instances)
    .filter(({ record }) => record.node_id === id)
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

function describeDesired({ intent }: NodeView): string {
  if (intent === 'draining') return 'drained: its instances are replaced elsewhere';
  return intent === 'cordoned'
    ? 'cordoned: it keeps its instances and takes no new ones'
    : 'active: it takes new instances';
}

function stateLine(view: NodeView, instances: number): string {
  const alive =
    view.health === 'alive'
      ? 'its agent is alive'
      : view.health === 'failed'
        ? 'its agent is missing'
        : whyNotPlaceable(view);
  return `${view.state}; ${alive}; ${instances} ${instances === 1 ? 'instance' : 'instances'} on it`;
}

function blockLiveness(why: Why, id: string): void {
  const key = why.context.key('liveness', id);
  const finding = why.findings.find((other) => other.key === key);
  if (!finding) return;
  why.block(finding, {
    subject: `node ${id}`,
    message: 'its liveness record is invalid: the state of its agent is unknown',
    advice: `nothing while its agent runs: it repairs the record. For a machine that is lost permanently: etcdctl del ${key}`,
  });
}

/** Adds a finding of a node as an obstacle, unless another part of the explanation shows it. */
function blockNodeFinding(why: Why, id: string, finding: ClusterFinding): void {
  const { host, key, reason } = finding;
  // An invalid record and a drain are explained in more detail.
  if (key !== undefined || reason === 'draining') return;

  if (host !== undefined) blockCertificate(why, finding);
  else if (reason === 'node_doubt') blockDoubtfulNode(why, id, `node ${id}`);
  else if (reason === 'node_lost') why.block(finding, { retryAt: failsAt(why, id) });
  else if (reason === 'cordoned') why.block(finding, { subject: 'new instances' });
  else why.block(finding);
}

/**
 * Adds each instance that is left on a draining node as an obstacle, with its reason. If none is left, it says that the
 * node is drained, unless the floating address or a move of data still needs it.
 */
function blockDrain(why: Why, view: NodeView): void {
  const { answer, tables } = why;
  const remaining = leftOnNodes(tables, new Set([view.id])).get(view.id) ?? [];
  const since = (view.entry?.record.conditions ?? []).find(({ type }) => type === 'draining')?.since;
  if (remaining.length === 0) {
    if (view.entry && awaitsFloatingAddress(tables, view.entry.record))
      why.follow('the drain is done', 'when another node holds the floating address');
    else if (!movesOf(tables).some(({ record }) => record.from === view.id && !hasEnded(record)))
      answer.actual.push(`drained: ${emptyText(tables, view.id)}`);
    return;
  }
  for (const leftover of remaining.slice(0, maxLeft)) {
    const cause = whyStillOnNode(tables, leftover);
    if (cause.reason === 'moving') continue;
    const service = tables.services.get(leftover.service)?.record;
    const { record } = leftover;
    blockForService(
      why,
      { service: leftover.service, slot: record?.slot },
      { ...cause, message: `still on the node: ${cause.message}`, since },
      {
        subject: leftover.instance,
        about: {
          node: view.id,
          service: leftover.service,
          instance: `${leftover.service}/${leftover.instance}`,
          edit: editCommand('instance', leftover.service, leftover.instance),
          ...(record && { release: releaseCommandOf(why, record) }),
          ...(record?.job && { run: `${leftover.service}/${record.job.run_id}` }),
        },
        advice: cause.reason === 'no_node' && service ? whyNoNode(why, service)?.advice : undefined,
      },
    );
  }
  if (remaining.length > maxLeft) answer.actual.push(`${remaining.length} instances left`);
  why.follow('the drain is done', 'when no instance is left');
}
