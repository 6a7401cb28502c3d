// Opens a terminal beside an app, through the agent of its node. The caller speaks `src/api/debug-protocol.ts` on the channel.
import { asPhotonError, PhotonError } from '#model/errors.ts';
import type { OpContext } from '#ops/context.ts';
import { parseIds } from '#ops/records/kinds.ts';
import { findRecords } from '#ops/records/read.ts';
import { type AgentsContext, type PlacedInstance, withAgents } from './context.ts';

/** `subject`: an instance, or a service with a single one. Throws `not_found`, and `invalid_argument` if there are several. */
export async function findDebugInstance(context: OpContext, { subject }: { subject: string }): Promise<PlacedInstance> {
  const { found } = await findRecords(context, 'instance', parseIds('instance', subject));
  const records = found.flatMap((one) => (one.ok && one.kind === 'instance' ? [one.entry.record] : []));
  const [first] = records;
  if (first && records.length === 1) return { service: first.service, instance_id: first.instance_id, node_id: first.node_id };
  throw new PhotonError('invalid_argument', `${subject} has ${records.length} instances`, {
    expected: `one of ${records.map(({ instance_id: id }) => id).join(', ')}`,
  });
}

/** Keeps the person's access while `use` runs. Throws `not_found` if the app does not run, and the errors of `Agents`. */
export function withDebugChannel<Channel, R>(
  context: AgentsContext<Channel>,
  instance: PlacedInstance,
  use: (channel: Channel) => Promise<R>,
): Promise<R> {
  return withAgents(context, async (agents) => {
    const channel = await agents.openDebug(instance, context.signal).catch((thrown: unknown) => {
      const { code, message } = asPhotonError(thrown);
      throw code === 'not_found'
        ? new PhotonError(code, message, { next: `To see why: photoncloud-ctl why ${instance.instance_id}` })
        : thrown;
    });
    return use(channel);
  });
}
