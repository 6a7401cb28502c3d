// Changes the intent of a node: cordoned, draining or active. Ends its suspension.
// Each change throws `invalid_argument`, `not_found` and `invalid_record`.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { machineUseOf } from '#model/apps/machine-use.ts';
import { intentOf } from '#model/nodes/defaults.ts';
import type { Node } from '#model/core/generated.ts';
import { suspended, suspensionOf } from '#plan/store/suspension.ts';
import { type Changed, changeRecord } from '#ops/store/change.ts';
import type { OpContext } from '#ops/core/context.ts';
import { idOf } from '#ops/store/kinds.ts';
import { readEntries, readRecords } from '#ops/store/read.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import { type MoveInput, moveOptionsOf } from '#ops/moves/moves.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';
import { withIntent } from '#plan/nodes/intent.ts';

const draining = 'draining';

/** Keeps new instances away from a node; running ones stay. @role operator, changes */
export async function cordonNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => withIntent(record, 'cordoned'));
}

/** Ends a cordon or a drain. @role operator, changes */
export async function uncordonNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) => withIntent(record, 'active'));
}

/** Lets a node write to the store again after the controller has suspended it. @role operator, changes */
export async function resumeNode(context: OpContext, { node }: { node: string }): Promise<Changed> {
  return changeRecord(context, 'node', [idOf('node', node)], (record) =>
    suspensionOf(record)
      ? { ...record, conditions: (record.conditions ?? []).filter(({ type }) => type !== suspended) }
      : record,
  );
}

/** The result of starting a drain, which the controller then carries out. */
export interface DrainStarted extends Changed, WithActions {
  warnings?: string[];
}

/**
 * Makes the controller move the instances of a node elsewhere, with their data unless `leaveData` is set. Moves that
 * failed or were cancelled start again. It is the activity `drain`. Throws `conflict` during a mass loss, unless
 * forced.
 * @role operator, changes
 */
export async function drainNode(
  context: OpContext,
  input: { node: string; force?: boolean; leaveData?: boolean | undefined } & MoveInput,
): Promise<DrainStarted> {
  const options = moveOptionsOf(input);
  const started = await startDrain(context, input, {
    ...(input.leaveData && { leave_data: true }),
    ...(options && { move_options: options }),
  });
  // Delete the records of failed and cancelled moves from this node, so that the drain tries them again.
  for (const { key, modRevision, record } of await readEntries(context, 'move')) {
    const { from, phase, restore } = record;
    // Without the record of a cancelled restore, `recover` would start it again.
    if (restore || from !== started.id || (phase !== 'failed' && phase !== 'cancelled')) continue;
    await commitWrite(context, { key, expect: modRevision }, JSON.stringify(record));
  }
  return started;
}

/** Starts the drain of a node. Without `settings`, a drain that is under way keeps its own. */
export async function startDrain(
  context: OpContext,
  input: { node: string; force?: boolean },
  settings?: Pick<Node, 'leave_data' | 'move_options'>,
): Promise<DrainStarted> {
  const node = idOf('node', input.node);
  const nodes = await readRecords(context, 'node');
  const refusal = massLossRefusal(
    `drain node/${node}`,
    nodes,
    advise`; or run ${commandFor('drainNode', { node, force: true })}`,
  );
  let warnings: (string | Advice)[] = [];
  const changed = await changeRecord(context, 'node', [node], (record) => {
    if (refusal && !input.force && intentOf(record) !== draining) throw refusal;
    warnings = record.roles?.includes('ingress')
      ? [
          advise`node/${node} still serves routes. To end that, remove its role ingress: ${commandFor('readForEdit', { kind: 'node', id: node })}`,
        ]
      : [];
    const { leave_data: _leaves, move_options: _options, ...rest } = record;
    return { ...withIntent(settings ? rest : record, draining), ...settings };
  });
  warnings.push(...(await warnOfNodeBoundServices(context, node)));
  return { ...changed, ...(warnings.length > 0 && warningFields(warnings)) };
}

/** Returns a warning for each service that publishes ports on a node, or uses its Docker socket. */
async function warnOfNodeBoundServices(context: OpContext, node: string): Promise<string[]> {
  const [services, instances] = await Promise.all([readRecords(context, 'service'), readRecords(context, 'instance')]);
  const here = new Set(instances.flatMap(({ job, node_id: id, service }) => (id === node && !job ? service : [])));
  return services.flatMap(({ mode, name, run }) => {
    const use = here.has(name) && mode !== 'global' ? machineUseOf(run) : undefined;
    return use === undefined
      ? []
      : `service/${name} ${use} on ${node}. Once it has moved, it does that on its next node, even after uncordon`;
  });
}
