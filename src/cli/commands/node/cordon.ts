// node cordon|uncordon|drain NODE: changes the intent of a node.
import { intentOf, nodeStateOf } from '#model/defaults.ts';
import { type ParsedEntry, parseEntry } from '#model/entry.ts';
import { exitCodes } from '#model/errors.ts';
import type { Node } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/cluster/state/snapshot.ts';
import type { Mirror } from '#store/mirror.ts';
import { changeRecord, readValid } from '#ops/records/change.ts';
import { printChange, progressContext } from '#cli/output/result.ts';
import type { Context } from '#cli/context.ts';
import { drainProgress } from './drain-progress.ts';
import { waitRows } from '#cli/apply/wait.ts';

type Intent = NonNullable<Node['intent']>;

const draining = 'draining';

/** Sets the intent. A new drain removes the `draining` condition of a previous drain, so that only the controller's next report counts. */
export function withIntent(node: Node, intent: Intent): Node {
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

async function changeIntent(context: Context, node: string, intent: Intent, texts: { done: string; already: string }): Promise<void> {
  const settled = await changeRecord(context, 'node', [node], (record) => withIntent(record, intent));
  printChange(context, settled, texts);
}

export async function cordonNode(context: Context, node: string): Promise<number> {
  await changeIntent(context, node, 'cordoned', { done: 'cordoned: it gets no new instances', already: 'is cordoned already' });
  return exitCodes.done;
}

export async function uncordonNode(context: Context, node: string): Promise<number> {
  await changeIntent(context, node, 'active', { done: 'active again', already: 'is active already' });
  return exitCodes.done;
}

/** Drains a node; with `waitMs`, waits until it is empty. */
export async function drainNode(context: Context, node: string, { waitMs }: { waitMs?: number }): Promise<number> {
  const { record } = await readValid(context, 'node', [node]);
  await changeIntent(context, node, draining, { done: 'draining', already: 'is draining already' });
  if (record.roles?.includes('ingress'))
    context.terminal.err(`node/${node} still serves routes. To end that, remove its role ingress: photoncloud-ctl edit node ${node}\n`);
  if (waitMs === undefined) return exitCodes.done;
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
  return waitRows(progressContext(context), [row], watched, waitMs);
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
