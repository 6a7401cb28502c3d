// Returns a stack to the containers of Docker Compose that it has replaced, and follows that or the takeover. The
// controller carries out both.
// Guarantees: a stack that runs is stopped only if the containers still exist.
import { adviceFields, advise, commandFor, commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Takeover } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { isUnderWay } from '#model/stacks/takeover.ts';
import { type AgentsContext, withAgents, withTimeLimit } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { type Changed, changeRecord } from '#ops/store/change.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import { readOne, readRecords } from '#ops/store/read.ts';
import { type Row, type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { refuseServerInUse } from '#ops/write/database-guards.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { recordIn } from '#plan/core/entries.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { changesSince } from '#plan/stacks/takeover.ts';
import { answerMs } from './existing.ts';

/**
 * Requests that the controller deletes a stack, and starts the containers that it has replaced. Also cancels a
 * takeover. Throws `not_found` if there was none, and `invalid_argument` if a container or its network was removed;
 * without `force`, it does so too if the stack or the place of its data has changed.
 * @role operator, changes
 */
export async function handBackStack(
  context: AgentsContext,
  { force, stack }: { stack: string; force?: boolean },
): Promise<Changed> {
  const takeover = recordIn(await readOne(context, 'takeover', [stack]));
  if (!takeover || (takeover.phase === 'returned' && takeover.return_problem === undefined))
    throw new PhotonError('not_found', `the stack ${stack} replaces no containers of Docker Compose`, {
      next: advise`To see all takeovers: ${commandFor('getRecords', { kind: 'takeovers' })}`,
    });
  if (!isUnderWay(takeover)) await checkReturn(context, takeover, force === true);
  return requestReturn(context, stack);
}

async function checkReturn(context: AgentsContext, takeover: Takeover, force: boolean): Promise<void> {
  const { containers, node_id: node, project, stack } = takeover;
  const query = { projects: [project], directory: '/' };
  const all = await withAgents(context, (agents) =>
    withTimeLimit(context, answerMs, (signal) => agents.findContainers(node, query, signal)),
  );
  const missing = containers.filter(
    ({ id, is_running: isRunning }) => isRunning && !all.some((container) => container.id === id),
  );
  const cutOff = all.find(
    ({ id, lacks_network: network }) =>
      network !== undefined && containers.some((container) => container.id === id && container.is_running),
  );
  const leave =
    takeover.phase === 'running'
      ? commandFor('deleteStack', { stack, confirm: true, wait: true })
      : commandFor('deleteRecords', { kind: 'takeover', ids: [stack], force: true });
  const byHand = advise`To return by hand, run ${leave}. Then run docker compose up --detach --force-recreate`;
  if (missing.length > 0)
    throw refusal(
      `${node} no longer has the container ${missing.map(({ name }) => name).join(', ')}`,
      advise`${byHand}, after you have named each anonymous volume in the compose file, as an external one`,
    );
  if (cutOff)
    throw refusal(
      `the container ${cutOff.name} cannot start, because its network ${cutOff.lacks_network} was removed`,
      byHand,
    );
  const [services, volumes] = await Promise.all([readRecords(context, 'service'), readRecords(context, 'volume')]);
  await refuseServerInUse(
    context,
    services.flatMap((service) => (service.stack === stack ? service.name : [])),
  );
  const changes = changesSince(
    takeover,
    all.filter((container) => container.project === project),
    { services, volumes },
  );
  if (changes.length > 0 && !force)
    throw refusal(
      `since the takeover, ${changes.join('; ')}`,
      `The old containers have their previous images and settings, and use the data on ${node}. To start them anyway, add --force`,
    );
}

/** Lets the controller begin the way back. `problem`: why, unless a user has asked for it. */
export function requestReturn(context: OpContext, stack: string, problem?: string): Promise<Changed> {
  return changeRecord(context, 'takeover', [stack], (takeover): Takeover => {
    const { message: _message, return_problem: _problem, ...kept } = takeover;
    if (takeover.phase === 'returning') return takeover;
    return {
      ...kept,
      phase: 'returning',
      since: timestamp(context.clock.now()),
      ...(problem !== undefined && { problem }),
    };
  });
}

/**
 * Waits until a takeover has this phase, or has ended otherwise; without `timeoutMs`, for any time. Throws nothing.
 * @role viewer for stacks
 */
export async function* waitTakeover(
  context: OpContext,
  {
    stack,
    timeoutMs = forEverMs,
    until,
  }: { stack: string; until: 'running' | 'returned'; timeoutMs?: number | undefined },
): Wait {
  const { clusterId } = context;
  const last: { takeover?: Takeover | undefined } = {};
  const evaluate: Row['evaluate'] = (mirror) => {
    last.takeover = mirroredEntry(clusterId, mirror, 'takeover', stack)?.record;
    return last.takeover
      ? progressOfTakeover(last.takeover, until)
      : { state: 'failed', text: 'the record of its takeover was deleted' };
  };
  const result = yield* waitRows(
    context,
    { rows: [{ name: stack, evaluate }], watched: [keyOf(clusterId, 'takeover', stack)] },
    timeoutMs,
  );
  const failed = result.outcome === 'failed' && until === 'running' ? last.takeover?.failed_service : undefined;
  return { ...result, ...(failed !== undefined && { unfinished: [failed] }) };
}

function progressOfTakeover(takeover: Takeover, until: 'running' | 'returned'): Progress {
  const {
    message,
    node_id: node,
    phase,
    problem = 'an operator has cancelled the takeover',
    return_problem: failure,
    stack,
  } = takeover;
  if (isUnderWay(takeover)) return { state: 'waiting', text: message ?? phase };
  if (phase === 'running')
    return until === phase
      ? {
          state: 'done',
          text: `has replaced the containers of Docker Compose. Do not run docker compose up again; to undo it: ${commandLine('handBackStack', { stack })}`,
        }
      : { state: 'failed', text: 'it was taken over again' };
  const cause = until === phase ? '' : `${problem}. `;
  if (failure !== undefined) {
    const advice = advise`repair that on ${node}, and run: ${commandFor('handBackStack', { stack })}`;
    return {
      state: 'failed',
      text: `${cause}The stack is deleted, but not all old containers run: ${failure}`,
      ...adviceFields(advice),
    };
  }
  return {
    state: until === phase ? 'done' : 'failed',
    text: `${cause}The stack is deleted, and the old containers on ${node} ${takeover.containers.some((container) => container.is_running) ? 'are as before' : 'stay stopped, as before'}`,
  };
}
