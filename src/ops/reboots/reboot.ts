// Previews and starts a rolling reboot or update of the operating system. The controller carries it out.
import type { Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readSystems } from '#ops/explain/doctor/nodes.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, listKind } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { RebootStep } from '#plan/reboots/impact.ts';
import { planReboot, type RebootPlan, refuseOtherReboot } from '#plan/reboots/order.ts';
import { postponeWindow } from '#plan/reboots/window.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { changeOf, commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import { keyIdsOf } from '#plan/core/entries.ts';
import type { ActivityId } from '#model/activities/activity.ts';
import { rebootId } from '#plan/activities/reboot.ts';

/**
 * Returns the steps for `startReboot`: of the named nodes, or else of all. `machine`: the id of the caller's machine,
 * which comes last. With `updateOs`, each node runs its own updater, and reboots only if that needs it.
 * Writes nothing. Throws `not_found`, `invalid_record`, `conflict`, `policy_refused` and `unsupported`.
 * @role viewer
 */
export async function previewReboot(
  context: AgentsContext,
  input: {
    nodes?: readonly string[] | undefined;
    ifRequired?: boolean | undefined;
    updateOs?: boolean | undefined;
    machine?: string | undefined;
  },
): Promise<RebootPlan> {
  await checkExists(context);
  const ids = [
    ...new Set(input.nodes?.map((node) => idOf('node', node)) ?? (await listKind(context, 'node')).flatMap(keyIdsOf)),
  ];
  const systems = input.ifRequired ? await readSystems(context, ids) : undefined;
  const voters = await context.inspector?.voters();
  const { snapshot } = await readSnapshot(context);
  const nodes: Node[] = [];
  for (const id of ids) nodes.push((snapshot.tables.nodes.get(id) ?? (await readValid(context, 'node', [id]))).record);
  return planReboot(snapshot, {
    nodes,
    isAll: input.nodes === undefined,
    isUpdate: input.updateOs === true,
    systems,
    voters,
    machine: input.machine,
  });
}

/** The steps of `previewReboot`, and the time that each may take. */
export interface RebootInput {
  steps: readonly RebootStep[];
  timeoutMs: number;
}

/**
 * Makes the controller drain and reboot each machine in turn, and returns that activity. Replaces a run whose open
 * steps are all among these, or throws `conflict`.
 * @role operator, changes
 */
export function startReboot(context: OpContext, { steps, timeoutMs }: RebootInput): Promise<ActivityId> {
  const key = keyOf(context.clusterId, 'reboot');
  return retryOnConflict(async () => {
    const since = timestamp(context.clock.now());
    const record = validated('reboot', { steps: [...steps], timeout_s: Math.ceil(timeoutMs / 1000), done: 0, since });
    const { tables } = (await readSnapshot(context)).snapshot;
    refuseOtherReboot(
      tables,
      steps,
      steps.some(({ update }) => update !== undefined),
    );
    const write = {
      key,
      expect: (tables.reboot ?? tables.invalid.get(key))?.modRevision ?? 0,
      value: encodeRecord(record),
    };
    const writes = [write];
    const meta = postponeWindow(tables);
    if (meta && tables.meta)
      writes.push({ key: tables.meta.key, expect: tables.meta.modRevision, value: encodeRecord(meta) });
    await commitAudited(context, { writes }, [changeOf(context, write, undefined)]);
    return rebootId(record);
  });
}
