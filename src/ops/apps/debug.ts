// Opens a terminal beside an app, through the agent of its node. The caller speaks `src/api/debug-protocol.ts` on the
// channel.
import { advise, commandFor } from '#model/core/advice.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parseIds } from '#ops/store/kinds.ts';
import { findRecords } from '#ops/store/read.ts';
import { type ChannelsContext, type PlacedInstance, withAgents } from '#ops/core/agents.ts';
import { recordsIn } from '#plan/core/entries.ts';

/**
 * Returns the instance for a terminal. `subject`: an instance, or a service with a single one. Throws `not_found`, and
 * `invalid_argument` if there are several.
 * @role viewer for stacks
 */
export async function findDebugInstance(context: OpContext, { subject }: { subject: string }): Promise<PlacedInstance> {
  const { found } = await findRecords(context, 'instance', parseIds('instance', subject));
  const records = recordsIn(found);
  const [first] = records;
  if (first && records.length === 1)
    return { service: first.service, instance_id: first.instance_id, node_id: first.node_id };
  throw new PhotonError('invalid_argument', `${subject} has ${records.length} instances`, {
    expected: `one of ${records.map(({ instance_id: id }) => id).join(', ')}`,
  });
}

/**
 * Returns the instances of a service that are not ending, by slot, or one instance. `index`: only those of this
 * replica, from 1. Throws `not_found`.
 * @role viewer for stacks
 */
export async function findRunningInstances(
  context: OpContext,
  { index, subject }: { subject: string; index?: number | undefined },
): Promise<[PlacedInstance, ...PlacedInstance[]]> {
  const { found, isSingle: isInstance } = await findRecords(context, 'instance', parseIds('instance', subject));
  const [first, ...others] = recordsIn(found)
    .filter(
      (record) => (isInstance || desiredOf(record) === 'running') && (index === undefined || record.slot === index - 1),
    )
    .sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0) || Number(b.state === 'ready') - Number(a.state === 'ready'))
    .map(({ instance_id, node_id, service }) => ({ service, instance_id, node_id }));
  if (first) return [first, ...others];
  throw new PhotonError(
    'not_found',
    `${subject} has no running ${index === undefined ? 'instance' : `replica ${index}`}`,
    {
      next: advise`To see why: ${commandFor('explainSubject', { subject })}`,
    },
  );
}

/**
 * Opens a debug channel to an instance through its agent, and calls `use` with it. The access to the agents lasts until
 * `use` ends. Throws `not_found` if the app does not run, and the errors of `Agents`.
 */
export function withDebugChannel<Channel, R>(
  context: ChannelsContext<Channel>,
  instance: PlacedInstance,
  use: (channel: Channel) => Promise<R>,
): Promise<R> {
  return withAgents(context, async (agents) => {
    const channel = await agents.openDebug(instance, context.signal).catch((thrown: unknown) => {
      const { code, message } = asPhotonError(thrown);
      throw code === 'not_found'
        ? new PhotonError(code, message, {
            next: advise`To see why: ${commandFor('explainSubject', { subject: instance.instance_id })}`,
          })
        : thrown;
    });
    return use(channel);
  });
}
