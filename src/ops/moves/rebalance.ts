// Previews, starts and cancels a rebalance, and waits for its end.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { commitWrite, retryOnConflict } from '#ops/store/audited-commit.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type MoveInput, moveOptionsOf, movePrefixes } from './moves.ts';
import { changeRecord, readValid, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, readOne } from '#ops/store/read.ts';
import { readSnapshot, tableReader } from '#ops/store/snapshot.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { planRebalance, type RebalancePlan } from '#plan/moves/rebalance/plan.ts';
import { describeStep, isOpen, type RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';
import { explainMove, activeMoveOf } from '#plan/volumes/move-record.ts';

/** What may move. */
export interface RebalanceInput extends MoveInput {
  /** Absent or empty: all. */
  services?: string[] | undefined;
  /** Also move instances with data. Each stops for the last pass of its move. */
  withData?: boolean | undefined;
}

/** The steps of a rebalance. */
export interface RebalanceSteps extends RebalancePlan {
  /** A previous rebalance has not ended: `steps` are its open steps, whatever the input. */
  under_way: boolean;
}

/**
 * Returns the steps that `startRebalance` would write. Throws `not_found`, `invalid_argument`, and `conflict` during a
 * mass loss.
 * @role viewer
 */
export async function previewRebalance(context: OpContext, input: RebalanceInput): Promise<RebalanceSteps> {
  return (await prepare(context, input)).result;
}

async function prepare(
  context: OpContext,
  input: RebalanceInput,
): Promise<{ result: RebalanceSteps; tables: ClusterTables }> {
  const options = moveOptionsOf(input);
  if (options && !input.withData)
    throw new PhotonError('invalid_argument', 'the options for data have no effect', { expected: '--with-data' });
  const services = input.services?.length ? input.services.map((name) => idOf('service', name)) : undefined;
  for (const name of services ?? []) await readValid(context, 'service', [name]);
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  if (!tables.meta) await checkExists(context);
  const nodes = [...tables.nodes.values()].map(({ record }) => record);
  const refusal = massLossRefusal('rebalance', nodes);
  if (refusal) throw refusal;
  const open = tables.rebalance?.record.steps.filter(isOpen) ?? [];
  if (open.length > 0) return { result: { steps: open, stays: [], under_way: true }, tables };
  const plan = await compute(context, () => planRebalance(snapshot, { services, withData: input.withData, options }));
  return { result: { ...plan, under_way: false }, tables };
}

/**
 * Makes the controller move instances to nodes that suit them better. Without steps, writes nothing. Throws as
 * `previewRebalance`.
 * @role operator, changes
 */
export function startRebalance(context: OpContext, input: RebalanceInput): Promise<RebalanceSteps> {
  return retryOnConflict(async () => {
    const { result, tables } = await prepare(context, input);
    if (result.under_way || result.steps.length === 0) return result;
    const key = keyOf(context.clusterId, 'rebalance');
    const options = moveOptionsOf(input);
    const requestedAt = timestamp(context.clock.now());
    const record = validated('rebalance', {
      requested_at: requestedAt,
      ...(options && { move_options: options }),
      steps: result.steps,
    });
    const write = {
      key,
      expect: (tables.rebalance ?? tables.invalid.get(key))?.modRevision ?? 0,
      value: encodeRecord(record),
    };
    await commitWrite(context, write);
    return result;
  });
}

/**
 * Ends a rebalance: instances that have moved stay on their new nodes. `changed` is false if none is under way, or it
 * is cancelled.
 * @role operator, changes
 */
export async function cancelRebalance(context: OpContext): Promise<{ changed: boolean }> {
  if (!(await readOne(context, 'rebalance', []))) return { changed: false };
  const { changed } = await changeRecord(context, 'rebalance', [], (rebalance) =>
    rebalance.steps.some(isOpen) ? { ...rebalance, cancelled: true } : rebalance,
  );
  return { changed };
}

/** Waits until the last rebalance has ended. The outcome is `done` only if all its steps are done. @role viewer */
export function waitRebalanced(context: OpContext, { timeoutMs }: { timeoutMs: number }): Wait {
  const watched = [keyOf(context.clusterId, 'rebalance'), ...movePrefixes(context)];
  const read = tableReader(context.clusterId, watched);
  return waitRows(
    context,
    { rows: [{ name: 'rebalance', evaluate: (mirror) => progressOf(read(mirror)) }], watched },
    timeoutMs,
  );
}

const shown = 3;

function progressOf(tables: ClusterTables): Progress {
  const steps = tables.rebalance?.record.steps;
  if (!steps) return { state: 'failed', text: 'its record is missing or invalid' };
  const open = steps.filter(isOpen);
  const undone = steps.filter(({ state }) => state !== 'done');
  const counts = `${steps.length - undone.length} of ${count(steps.length, 'step')} done`;
  const describe = (step: RebalanceStep): string => {
    const move = step.state === 'moving' && step.data_of ? activeMoveOf(tables, step) : undefined;
    return move ? explainMove(tables, move).message : describeStep(step);
  };
  const textOf = (some: readonly RebalanceStep[]): string => [counts, ...some.slice(0, shown).map(describe)].join('; ');
  if (undone.length === 0) return { state: 'done', text: counts };
  if (open.length === 0)
    return {
      state: 'failed',
      text: textOf(undone),
      ...adviceFields(advise`remove the cause, then run ${commandFor('startRebalance')} again`),
    };
  const begun = open.filter(({ state }) => state !== undefined);
  return {
    state: 'waiting',
    text: begun.length > 0 ? textOf(begun) : `${counts}; waiting for a controller`,
    share: 1 - open.length / steps.length,
  };
}
