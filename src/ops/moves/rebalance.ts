// Previews and starts a rebalance, which the controller carries out.
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { commitWrite, retryOnConflict } from '#ops/store/audited-commit.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type MoveInput, moveOptionsOf } from './moves.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { planRebalance, type RebalancePlan } from '#plan/moves/rebalance/plan.ts';
import { isOpen } from '#plan/volumes/rebalance-step.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { massLossRefusal } from '#plan/nodes/refusal-in-mass-loss.ts';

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

/** Returns the steps of a rebalance: the open ones of a rebalance that is under way, or else those of a new plan. */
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
