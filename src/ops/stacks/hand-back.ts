// Returns a stack to the containers of Docker Compose that it has replaced. The controller carries that out.
// Guarantees: a stack that runs is stopped only if the containers still exist.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Takeover } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { isUnderWay, returning } from '#model/stacks/takeover.ts';
import { type AgentsContext, withAgents, withTimeLimit } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord } from '#ops/store/change.ts';
import { readOne, readRecords } from '#ops/store/read.ts';
import { refuseServerInUse } from '#ops/write/database-guards.ts';
import { recordIn } from '#plan/core/entries.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { changesSince } from '#plan/stacks/takeover.ts';
import { answerMs } from './existing.ts';

/**
 * Requests that the controller deletes a stack, and starts the containers that it has replaced: the activity
 * `hand-back`. Also cancels a takeover.
 * Throws `not_found` if there was none, and `invalid_argument` if a container or its network was removed;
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

/**
 * Throws if the containers of Docker Compose cannot start again, or, without `force`, if the stack has changed since
 * the takeover.
 */
async function checkReturn(context: AgentsContext, takeover: Takeover, force: boolean): Promise<void> {
  const { containers, node_id: node, project, stack } = takeover;
  const query = { projects: [project], directory: '/' };
  const containersOnNode = await withAgents(context, (agents) =>
    withTimeLimit(context, answerMs, (signal) => agents.findContainers(node, query, signal)),
  );
  const missing = containers.filter(
    ({ id, is_running: isRunning }) => isRunning && !containersOnNode.some((container) => container.id === id),
  );
  const containerWithoutNetwork = containersOnNode.find(
    ({ id, lacks_network: network }) =>
      network !== undefined && containers.some((container) => container.id === id && container.is_running),
  );
  const removeCommand =
    takeover.phase === 'running'
      ? commandFor('deleteStack', { stack, confirm: true, wait: true })
      : commandFor('deleteRecords', { kind: 'takeover', ids: [stack], force: true });
  const byHand = advise`To return by hand, run ${removeCommand}. Then run docker compose up --detach --force-recreate`;
  if (missing.length > 0)
    throw refusal(
      `${node} no longer has the container ${missing.map(({ name }) => name).join(', ')}`,
      advise`${byHand}, after you have named each anonymous volume in the compose file, as an external one`,
    );
  if (containerWithoutNetwork)
    throw refusal(
      `the container ${containerWithoutNetwork.name} cannot start, because its network ${containerWithoutNetwork.lacks_network} was removed`,
      byHand,
    );
  const [services, volumes] = await Promise.all([readRecords(context, 'service'), readRecords(context, 'volume')]);
  await refuseServerInUse(
    context,
    services.flatMap((service) => (service.stack === stack ? service.name : [])),
  );
  const changes = changesSince(
    takeover,
    containersOnNode.filter((container) => container.project === project),
    { services, volumes },
  );
  if (changes.length > 0 && !force)
    throw refusal(
      `since the takeover, ${changes.join('; ')}`,
      `The old containers have their previous images and settings, and use the data on ${node}. To start them anyway, add --force`,
    );
}

/** Asks the controller to hand a stack back to Docker Compose. `problem`: the cause, unless a user has asked for it. */
export function requestReturn(context: OpContext, stack: string, problem?: string): Promise<Changed> {
  const now = timestamp(context.clock.now());
  return changeRecord(context, 'takeover', [stack], (takeover) => returning(takeover, now, problem));
}
