// Reads the last output of instances that failed, as an addition to the explanation of a failure.
// Guarantees: takes a limited time, and a slow node does not use up that of the others.
import { logsPath, parseLogsPath } from '#api/agent-protocol.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { JobRun } from '#model/core/generated.ts';
import {
  type Agents,
  type AgentsContext,
  type PlacedInstance,
  type Unanswered,
  withAgents,
  withTimeLimit,
} from '#ops/core/agents.ts';
import { outputsOf } from '#ops/jobs/output.ts';
import { runsOf } from '#ops/jobs/runs.ts';
import { readRecords } from '#ops/store/read.ts';
import { hasFailed } from '#plan/logs/select-instances.ts';
import { findGone } from '#ops/logs/gone.ts';

const query = { follow: false, tail: 10 };
const maxInstances = 3;
const patienceMs = 5000;
/**
 * After a failure, the output is often all that a pipeline can show, and the machine of an app that crashes is often
 * busy.
 */
const afterFailureMs = 45_000;
const attempts = 3;

/** The last ten lines of an instance, as the app wrote them, with any control characters. */
export interface LastOutput {
  instance_id: string;
  lines: string[];
}

interface Outputs {
  outputs: LastOutput[];
  unanswered: Unanswered[];
}

/**
 * Reads the last output of three instances of a service that have failed or still start. If there are none, as after a
 * rollback, of the last one that is gone. For a job whose last run has failed, reads that of its failed tasks from the
 * store. `unanswered` has the nodes that could not be asked. Throws the errors of the store, and `api_denied`.
 * @role viewer for stacks
 */
export async function readFailedOutput(context: AgentsContext, { service }: { service: string }): Promise<Outputs> {
  const all = await readRecords(context, 'instance', [service]);
  const run = (await runsOf(context, service)).at(-1);
  // A service that was a job before still has its runs.
  if (run?.state === 'failed' && all.every(({ job }) => job))
    return { outputs: await readTaskOutputs(context, run), unanswered: [] };
  const failed = all
    .filter((instance) => hasFailed(instance) || instance.state === 'starting')
    .sort(
      (a, b) =>
        Number(desiredOf(b) === 'running') - Number(desiredOf(a) === 'running') ||
        (b.restarts ?? 0) - (a.restarts ?? 0),
    );
  return askAgents(context, afterFailureMs, async (agents, signal) => {
    if (failed.length > 0) return readOutputs(agents, failed, signal);
    const { gone, unanswered } = await findGone(context, agents, [service]);
    const last = gone.sort((a, b) => (a.ended_at > b.ended_at ? -1 : 1)).slice(0, 1);
    const result = await readOutputs(agents, last, signal);
    return { ...result, unanswered: [...unanswered, ...result.unanswered] };
  });
}

/**
 * Reads the last output of the first three of these instances, without what can't be read within seconds. Throws only
 * `invalid_argument`, for an invalid id.
 * @role viewer for stacks
 */
export async function readLastOutput(
  context: AgentsContext,
  { instances }: { instances: readonly PlacedInstance[] },
): Promise<LastOutput[]> {
  for (const { instance_id: id, service } of instances)
    if (parseLogsPath(logsPath(service, id, query))?.instanceId !== id)
      throw new PhotonError('invalid_argument', `${JSON.stringify(`${service}/${id}`)} is not a valid instance id`);
  if (instances.length === 0) return [];
  const reading = askAgents(context, patienceMs, (agents, signal) => readOutputs(agents, instances, signal));
  return (await reading.catch(() => undefined))?.outputs ?? [];
}

async function readTaskOutputs(context: AgentsContext, run: JobRun): Promise<LastOutput[]> {
  const failed = new Set(run.tasks?.flatMap(({ index, state }) => (state === 'succeeded' ? [] : String(index))));
  return (await outputsOf(context, run))
    .filter(({ task, text }) => failed.has(task) && text !== '')
    .slice(0, maxInstances)
    .map(({ instance_id, text }) => ({ instance_id, lines: text.trimEnd().split('\n').slice(-query.tail) }));
}

/** Runs `ask` with the agents and a time limit. Returns no output if no agent serves an API. */
async function askAgents(
  context: AgentsContext,
  limitMs: number,
  ask: (agents: Agents, signal: AbortSignal) => Promise<Outputs>,
): Promise<Outputs> {
  // Checked first, because opening the agents may register a certificate.
  const nodes = await readRecords(context, 'node');
  if (!nodes.some(({ api_port: port }) => port !== undefined)) return { outputs: [], unanswered: [] };
  return withAgents(context, (agents) => withTimeLimit(context, limitMs, (signal) => ask(agents, signal)));
}

/** Reads the last lines of output of the first few instances, and lists the nodes that did not respond. */
async function readOutputs(
  agents: Agents,
  instances: readonly PlacedInstance[],
  signal: AbortSignal,
): Promise<Outputs> {
  const unanswered: Unanswered[] = [];
  const read = async (instance: PlacedInstance): Promise<LastOutput> => {
    const { instance_id, node_id } = instance;
    const lines = await readLines(agents, instance, signal).catch((thrown: unknown) => {
      const why = signal.aborted ? 'timed out' : asPhotonError(thrown).explain();
      unanswered.push({ node_id, message: `could not read the last output of ${instance_id} from ${node_id}: ${why}` });
      return [];
    });
    return { instance_id, lines };
  };
  const outputs = await Promise.all(instances.slice(0, maxInstances).map(read));
  return { outputs: outputs.filter(({ lines }) => lines.length > 0), unanswered };
}

/** Reads the last lines of an instance's output, and retries if its agent is unreachable. */
async function readLines(agents: Agents, instance: PlacedInstance, signal: AbortSignal): Promise<string[]> {
  for (let attempt = 1; ; attempt++) {
    let lines: string[] = [];
    try {
      for await (const items of agents.logs(instance, query, signal))
        lines = [...lines, ...items.flatMap((item) => ('text' in item ? [item.text] : []))].slice(-query.tail);
      return lines;
    } catch (thrown) {
      const { code } = asPhotonError(thrown);
      // An instance that never started has no output.
      if (code === 'not_found' || lines.length > 0) return lines;
      if (code !== 'api_unreachable' || signal.aborted || attempt === attempts) throw thrown;
    }
  }
}
