// Previews, starts and cancels a rolling reboot or update of the operating system, and waits for its end. The
// controller carries it out.
import type { Node } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readSystems } from '#ops/explain/doctor/nodes.ts';
import { changeRecord, readValid, validated } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, listKind, readOne } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { type Wait, waitRows, type Row } from '#ops/store/wait-rows.ts';
import type { RebootStep } from '#plan/reboots/impact.ts';
import { planReboot, type RebootPlan, refuseOtherReboot } from '#plan/reboots/order.ts';
import type { RollingReboot } from '#model/core/generated.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { commitWrite, retryOnConflict } from '#ops/store/audited-commit.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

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
 * Makes the controller drain and reboot each machine in turn. Replaces a run whose open steps are all among these, or
 * throws `conflict`.
 * @role operator, changes
 */
export function startReboot(context: OpContext, { steps, timeoutMs }: RebootInput): Promise<void> {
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
    await commitWrite(context, write);
  });
}

/**
 * Ends the rolling reboot, or acknowledges its failure. `changed` is false if there is nothing to cancel.
 * @role operator, changes
 */
export async function cancelReboot(context: OpContext): Promise<{ changed: boolean }> {
  if (!(await readOne(context, 'reboot', []))) return { changed: false };
  const { changed } = await changeRecord(context, 'reboot', [], (run) =>
    run.outcome === 'done' ? run : { ...run, cancelled: true },
  );
  return { changed };
}

/** So that the controller, which has the same timeout, has stopped the run when the wait ends. */
const marginMs = 10_000;

/** Waits until these steps are done, also in a run that has replaced theirs. Throws nothing. @role viewer */
export async function* waitRebooted(context: OpContext, { steps, timeoutMs }: RebootInput): Wait {
  const { clusterId } = context;
  const key = keyOf(clusterId, 'reboot');
  const shown = steps.map(({ node_id: name }): Progress & { name: string } => ({
    name,
    state: 'waiting',
    text: 'queued',
  }));
  const last: { run?: RollingReboot | undefined } = {};
  for (const [at, step] of steps.entries()) {
    const evaluate: Row['evaluate'] = (mirror) =>
      progressOf((last.run = mirroredEntry(clusterId, mirror, 'reboot')?.record), step);
    const rows = [{ name: step.node_id, about: `node/${step.node_id}`, evaluate }];
    const wait = waitRows(context, { rows, watched: [key] }, Math.min(timeoutMs + marginMs, forEverMs));
    try {
      for (let next = await wait.next(); ; next = await wait.next()) {
        if (next.done && next.value.outcome === 'done') break;
        if (next.done) return last.run?.outcome === 'timed_out' ? { ...next.value, outcome: 'timed_out' } : next.value;
        if (next.value.type === 'progress') shown.splice(at, 1, ...next.value.rows);
        yield next.value.type === 'progress' ? { type: 'progress', rows: [...shown] } : next.value;
      }
    } finally {
      await wait.return({ outcome: 'interrupted' });
    }
  }
  return { outcome: 'done' };
}

function progressOf(run: RollingReboot | undefined, { boot_id: bootId, node_id: id, update }: RebootStep): Progress {
  const at =
    run?.steps.findIndex(
      (step) =>
        step.node_id === id &&
        (step.boot_id === bootId || update !== undefined) &&
        (step.update === undefined) === (update === undefined),
    ) ?? -1;
  if (!run || at < 0) return { state: 'failed', text: 'the record of its run was deleted or replaced' };
  if (at < run.done) return { state: 'done', text: run.steps[at]?.result ?? 'rebooted' };
  const { advice, message = 'waiting for a controller', outcome } = run;
  const text = at === run.done ? message : `queued after ${run.steps[run.done]?.node_id}: ${message}`;
  return { state: outcome === undefined ? 'waiting' : 'failed', text, ...(advice !== undefined && { advice }) };
}
