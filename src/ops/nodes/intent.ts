// Changes the intent of a node: cordoned, draining or active. Ends its suspension.
// Each change throws `invalid_argument`, `not_found` and `invalid_record`.
import { intentOf, nodeStateOf } from '#model/defaults.ts';
import { type ParsedEntry, parseEntry } from '#model/entry.ts';
import type { Node } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { suspended, suspensionOf } from '#plan/cluster/nodes/suspension.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/cluster/state/snapshot.ts';
import type { Mirror } from '#store/mirror.ts';
import { type Changed, changeRecord } from '#ops/records/change.ts';
import type { OpContext } from '#ops/context.ts';
import { drainProgress } from './drain-progress.ts';
import { idOf } from '#ops/records/kinds.ts';
import { entryOf, listKind } from '#ops/records/read.ts';
import { massLossRefusal } from '#plan/problems/refusals.ts';
import { type Wait, waitRows } from '#ops/wait/rows.ts';

type Intent = NonNullable<Node['intent']>;

const draining = 'draining';

/** Sets the intent. A new drain removes the `draining` condition of a previous drain, so that only the controller's next report counts. */
function withIntent(node: Node, intent: Intent): Node {
  const { intent: _previous, ...rest } = node;
  const conditions = node.conditions ?? [];
  const marked = conditions.some(({ type }) => type === draining);
  const next: Node = { ...rest, ...(intent !== 'active' && { intent }) };
  if (intent === draining) {
    if (intentOf(node) === draining) return node;
    const { conditions: _conditions, ...others } = next;
    const kept = conditions.filter(({ type }) => type !== draining);
    return kept.length > 0 ? { ...others, conditions: kept } : others;
  }
  // Without the controller's condition, an operator wrote `state: draining` by hand: resets it too.
  if (nodeStateOf(node) === draining && !marked) next.state = 'active';
  return intentOf(node) === intent && next.state === node.state ? node : next;
}

/** Keeps new instances away from a node; running ones stay. */
export async function cordonNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => withIntent(record, 'cordoned'));
}

/** Ends a cordon or a drain. */
export async function uncordonNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => withIntent(record, 'active'));
}

/** Lets a node write to the store again after the controller has suspended it. */
export async function resumeNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) =>
    suspensionOf(record) ? { ...record, conditions: (record.conditions ?? []).filter(({ type }) => type !== suspended) } : record,
  );
}

/** The result of starting a drain, which the controller then carries out. */
export interface DrainStarted extends Changed {
  warnings?: string[];
}

/** Makes the controller move the instances of a node elsewhere. `waitDrained` waits for the end. Throws `conflict` during a mass loss, unless forced. */
export async function drainNode(context: OpContext, input: { node: string; force?: boolean }): Promise<DrainStarted> {
  const node = idOf('node', input.node);
  const nodes = (await listKind(context, 'node')).flatMap((found) => (entryOf(found)?.record as Node | undefined) ?? []);
  const refusal = massLossRefusal(`drain node/${node}`, nodes, `; or run photoncloud-ctl node drain ${node} --force`);
  let warnings: string[] = [];
  const changed = await changeRecord(context, 'node', [node], (record) => {
    if (refusal && !input.force && intentOf(record) !== draining) throw refusal;
    warnings = record.roles?.includes('ingress')
      ? [`node/${node} still serves routes. To end that, remove its role ingress: photoncloud-ctl edit node ${node}`]
      : [];
    return withIntent(record, draining);
  });
  return { ...changed, ...(warnings.length > 0 && { warnings }) };
}

/** Waits until a draining node is empty. Fails if the drain is cancelled or the node is deleted. */
export function waitDrained(context: OpContext, input: { node: string; timeoutMs: number }): Wait {
  const node = idOf('node', input.node);
  const { clusterId } = context;
  const nodeKey = keyOf(clusterId, 'node', node);
  const watched = [
    nodeKey,
    prefixOf(clusterId, 'assignment', node),
    prefixOf(clusterId, 'instance'),
    prefixOf(clusterId, 'service'),
    prefixOf(clusterId, 'service-status'),
  ];
  const read = tableReader(clusterId, watched);
  const row = { name: node, about: `node/${node}`, evaluate: (mirror: Mirror) => drainProgress(read(mirror), node, nodeKey) };
  return waitRows(context, { rows: [row], watched }, input.timeoutMs);
}

/** Builds tables from a mirror. Parses a record only if it has changed. */
function tableReader(clusterId: string, prefixes: readonly string[]): (mirror: Mirror) => ClusterTables {
  let known = new Map<string, { modRevision: number; parsed: ParsedEntry | undefined }>();
  return (mirror) => {
    const tables = emptyTables(clusterId);
    const now: typeof known = new Map();
    for (const prefix of prefixes) {
      for (const kv of mirror.entries(prefix)) {
        const before = known.get(kv.key);
        const one = before?.modRevision === kv.modRevision ? before : { modRevision: kv.modRevision, parsed: parseEntry(clusterId, kv) };
        now.set(kv.key, one);
        if (one.parsed) putParsed(tables, one.parsed);
      }
    }
    known = now;
    return tables;
  };
}
