// Reads the last output of instances that failed, as an addition to the explanation of a failure.
// Guarantees: takes a few seconds at most. What can't be read is left out: the explanation is complete without it.
import { logsPath, parseLogsPath } from '#api/agent-protocol.ts';
import { PhotonError } from '#model/errors.ts';
import { type Agents, type AgentsContext, type PlacedInstance, type Unanswered, withAgents, withTimeLimit } from '#ops/agents/context.ts';
import { listKind } from '#ops/records/read.ts';
import { hasFailed } from '#plan/logs/subjects.ts';
import { findGone } from './gone.ts';

const query = { follow: false, tail: 10 };
const mostInstances = 3;
const patienceMs = 5000;

/** The last ten lines of an instance, as the app wrote them, with any control characters. */
export interface LastOutput {
  instance_id: string;
  lines: string[];
}

/**
 * Of the first three failed instances of a service. If there are none any more, as after a rollback, of the last one that is gone;
 * `unanswered` has the nodes that could not be asked for it. Throws nothing.
 */
export async function readFailedOutput(
  context: AgentsContext,
  { service }: { service: string },
): Promise<{ outputs: LastOutput[]; unanswered: Unanswered[] }> {
  const found = await listKind(context, 'instance', [service]).catch(() => []);
  const failed = found.flatMap((one) => (one.ok && one.kind === 'instance' && hasFailed(one.entry.record) ? [one.entry.record] : []));
  const result = await tryAgents(context, async (agents, signal) => {
    if (failed.length > 0) return { outputs: await readOutputs(agents, failed, signal), unanswered: [] };
    const { gone, unanswered } = await findGone({ ...context, signal }, agents, service);
    const last = gone.sort((a, b) => (a.ended_at > b.ended_at ? -1 : 1)).slice(0, 1);
    return { outputs: await readOutputs(agents, last, signal), unanswered };
  });
  return result ?? { outputs: [], unanswered: [] };
}

/** Of the first three of these instances. Throws only `invalid_argument`, for an invalid id. */
export async function readLastOutput(
  context: AgentsContext,
  { instances }: { instances: readonly PlacedInstance[] },
): Promise<LastOutput[]> {
  for (const { instance_id: id, service } of instances)
    if (parseLogsPath(logsPath(service, id, query))?.instanceId !== id)
      throw new PhotonError('invalid_argument', `${JSON.stringify(`${service}/${id}`)} is not a valid instance id`);
  if (instances.length === 0) return [];
  return (await tryAgents(context, (agents, signal) => readOutputs(agents, instances, signal))) ?? [];
}

/** Undefined after any error. */
async function tryAgents<R>(context: AgentsContext, ask: (agents: Agents, signal: AbortSignal) => Promise<R>): Promise<R | undefined> {
  // Without an agent that serves logs, no certificate is needed.
  const nodes = await listKind(context, 'node').catch(() => []);
  if (!nodes.some((one) => one.ok && one.kind === 'node' && one.entry.record.api_port !== undefined)) return undefined;
  return withTimeLimit(context, patienceMs, (signal) => withAgents(context, (agents) => ask(agents, signal))).catch(() => undefined);
}

async function readOutputs(agents: Agents, instances: readonly PlacedInstance[], signal: AbortSignal): Promise<LastOutput[]> {
  const outputs: LastOutput[] = [];
  for (const instance of instances.slice(0, mostInstances)) {
    let lines: string[] = [];
    try {
      for await (const items of agents.logs(instance, query, signal))
        lines = [...lines, ...items.flatMap((item) => ('text' in item ? [item.text] : []))].slice(-query.tail);
    } catch {
      // An instance that never started has no output.
    }
    if (lines.length > 0) outputs.push({ instance_id: instance.instance_id, lines });
  }
  return outputs;
}
