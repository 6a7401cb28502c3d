// Reboots machines one after another.
// Guarantees: all progress is in the records of the nodes, so a call may be interrupted and repeated. It outlasts an outage of the store.
import { intentOf } from '#model/nodes/defaults.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { AgentsContext } from '#ops/agents/context.ts';
import type { OpContext } from '#ops/context.ts';
import { readSystems } from '#ops/doctor/nodes.ts';
import { movePrefixes } from '#ops/moves.ts';
import { changeRecord, readValid } from '#ops/records/change.ts';
import { idOf } from '#ops/records/kinds.ts';
import { checkExists, idsOfFound, listKind } from '#ops/records/read.ts';
import { readSnapshot, tableReader } from '#ops/records/snapshot.ts';
import type { Progress } from '#ops/wait/rollout-progress.ts';
import { type Wait, waitRows } from '#ops/wait/rows.ts';
import { type RebootStep, stopsStore } from '#plan/reboots/impact.ts';
import { nextOfReboot, type RebootProgress, rebootOf } from '#plan/reboots/next.ts';
import { planReboot, type RebootPlan } from '#plan/reboots/plan.ts';
import { isRebooting, withoutReboot } from '#plan/reboots/record.ts';
import type { Mirror } from '#store/mirror.ts';
import { withIntent } from './intent.ts';

const retryMs = 2000;

/**
 * The steps for `rebootNodes`: of the named nodes, or else of all. `machine`: the id of the caller's machine, which comes last.
 * Writes nothing. Throws `not_found`, `invalid_record`, `conflict`, `policy_refused` and `unsupported`.
 * @role viewer
 */
export async function previewReboot(
  context: AgentsContext,
  input: { nodes?: readonly string[] | undefined; ifRequired?: boolean | undefined; machine?: string | undefined },
): Promise<RebootPlan> {
  await checkExists(context);
  const ids = [...new Set(input.nodes?.map((node) => idOf('node', node)) ?? (await listKind(context, 'node')).flatMap(idsOfFound))];
  const systems = input.ifRequired ? await readSystems(context, ids) : undefined;
  const voters = await context.inspector?.voters();
  const { snapshot } = await readSnapshot(context);
  const nodes: Node[] = [];
  for (const id of ids) nodes.push((snapshot.tables.nodes.get(id) ?? (await readValid(context, 'node', [id]))).record);
  return planReboot(snapshot, { nodes, isAll: input.nodes === undefined, systems, voters, machine: input.machine });
}

/**
 * Drains each node without its data, reboots it, and waits for its services. Stops at the first that fails, or needs more than `timeoutMs`.
 * @role operator, changes
 */
export async function* rebootNodes(context: OpContext, { steps, timeoutMs }: { steps: readonly RebootStep[]; timeoutMs: number }): Wait {
  const rows = steps.map(({ node_id: id }): Progress & { name: string } => ({ name: idOf('node', id), state: 'waiting', text: 'queued' }));
  for (const [at, step] of steps.entries()) {
    const running = rebootNode(context, step, timeoutMs);
    try {
      for (let next = await running.next(); ; next = await running.next()) {
        if (next.done && next.value.outcome !== 'done') return next.value;
        if (next.done) break;
        if (next.value.type === 'progress') rows.splice(at, 1, ...next.value.rows);
        yield next.value.type === 'progress' ? { type: 'progress', rows: [...rows] } : next.value;
      }
    } finally {
      await running.return({ outcome: 'interrupted' });
    }
  }
  for (const step of steps)
    await changeRecord(context, 'node', [step.node_id], (node) => (rebootOf(node, step) ? withoutReboot(node) : node));
  return { outcome: 'done' };
}

async function* rebootNode(context: OpContext, step: RebootStep, timeoutMs: number): Wait {
  const { clock, clusterId, signal } = context;
  const { node_id: name } = step;
  const kinds = ['node', 'liveness', 'controller', 'instance', 'service', 'service-status', 'volume'] as const;
  const watched = [...kinds.map((kind) => prefixOf(clusterId, kind)), prefixOf(clusterId, 'assignment', name), ...movePrefixes(context)];
  const read = tableReader(clusterId, watched);
  const untilMs = clock.monotonic() + timeoutMs;
  const state: { hasBegun: boolean; next: RebootProgress } = { hasBegun: false, next: { state: 'waiting', text: '' } };
  const evaluate = (mirror: Mirror): Progress => {
    const tables = read(mirror);
    const node = tables.nodes.get(name)?.record;
    state.hasBegun ||= node !== undefined && rebootOf(node, step) !== undefined;
    state.next = nextOfReboot(tables, step, state.hasBegun);
    const { act, ...progress } = state.next;
    // An act ends the wait, but not the step.
    return act && progress.state === 'waiting' ? { state: 'done', text: '' } : progress;
  };
  for (let wasDone = false; ; ) {
    const about = `node/${name}`;
    const wait = waitRows(context, { rows: [{ name, about, evaluate }], watched }, Math.max(0, untilMs - clock.monotonic()));
    const result = yield* withoutActs(wait);
    const { act, state: reached } = state.next;
    if (result.outcome === 'interrupted' || result.outcome === 'timed_out') return result;
    const obstacle = act && (await carryOut(context, step, act));
    // Watches arrive in any order, so only a new read has instances that are as new as the node's record.
    if (result.outcome === 'failed' || (reached === 'done' && wasDone)) return result;
    wasDone = reached === 'done';
    if (obstacle === undefined) continue;
    yield { type: 'progress', rows: [{ name, state: 'waiting', text: obstacle }] };
    await clock.sleep(retryMs, signal).catch(() => undefined);
    if (clock.monotonic() >= untilMs) return { outcome: 'timed_out', pending: { about } };
  }
}

async function* withoutActs(wait: Wait): Wait {
  try {
    for (let next = await wait.next(); ; next = await wait.next()) {
      if (next.done) return next.value;
      if (next.value.type === 'store' || next.value.rows[0]?.text !== '') yield next.value;
    }
  } finally {
    await wait.return({ outcome: 'interrupted' });
  }
}

/** Returns why it is not possible yet. */
async function carryOut(context: OpContext, step: RebootStep, act: NonNullable<RebootProgress['act']>): Promise<string | undefined> {
  const change = (node: Node): Node => {
    const reboot = rebootOf(node, step);
    if ('cancel' in act) return reboot ? withoutReboot(node) : node;
    if ('order' in act) return reboot && isRebooting(node) ? { ...node, reboot: { ...reboot, phase: 'ordered' } } : node;
    if (isRebooting(node) || reboot?.phase === 'returned') return node;
    const [intent, at] = [intentOf(node), timestamp(context.clock.now())];
    return {
      ...withIntent(node, 'draining'),
      ...(intent !== 'draining' && { leave_data: true }),
      reboot: { boot_id: step.boot_id, phase: 'draining', intent, requested_at: at, ready: act.drain },
    };
  };
  try {
    if ('order' in act && !step.stops_store && stopsStore((await context.inspector?.voters()) ?? [], act.order))
      return 'waiting for the other members of the store: without this one, it would have no quorum';
    await changeRecord(context, 'node', [step.node_id], change);
    return undefined;
  } catch (thrown) {
    if (!['store_unreachable', 'store_timeout'].includes(asPhotonError(thrown).code)) throw thrown;
    return 'waiting for the store';
  }
}
