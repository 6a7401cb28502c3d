// Prints the last output of instances that failed, after the explanation of a failure.
// Guarantees: takes a few seconds at most, and never fails a command: the output is only an addition.
import type { ServiceInstance } from '#model/generated.ts';
import { logsPath } from '#api/agent-protocol.ts';
import type { Context } from '#cli/context.ts';
import { listKind } from '#ops/records/read.ts';
import { Agents, type LogOrigin } from '#cli/agents.ts';
import { safe } from './print.ts';

const mostLines = 10;
const mostInstances = 3;
const patienceMs = 5000;

export function hasFailed({ reason, state }: ServiceInstance): boolean {
  return reason !== undefined && state !== 'ready';
}

/** Of the failed instances of a service. If there are none any more, as after a rollback, of the last one that is gone. */
export async function printFailedOutput(context: Context, service: string): Promise<void> {
  const found = await listKind(context, 'instance', [service]).catch(() => []);
  const failed = found.flatMap((one) => (one.ok && one.kind === 'instance' && hasFailed(one.entry.record) ? [one.entry.record] : []));
  await withAgents(context, async (agents, signal) => {
    const gone = failed.length > 0 ? [] : await agents.gone(service, signal);
    const last = gone.sort((a, b) => (a.ended_at > b.ended_at ? -1 : 1)).slice(0, 1);
    context.terminal.err(await lastOutput(context, agents, [...failed, ...last], signal));
  });
}

/** Of these instances, if their nodes answer. */
export async function printLastOutput(context: Context, instances: readonly LogOrigin[]): Promise<void> {
  if (instances.length === 0) return;
  await withAgents(context, async (agents, signal) => context.terminal.out(await lastOutput(context, agents, instances, signal)));
}

async function withAgents(context: Context, act: (agents: Agents, signal: AbortSignal) => Promise<void>): Promise<void> {
  // Without an agent that serves logs, no certificate is needed.
  const nodes = await listKind(context, 'node').catch(() => []);
  if (!nodes.some((one) => one.ok && one.kind === 'node' && one.entry.record.api_port !== undefined)) return;
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(patienceMs)]);
  const agents = await Agents.open(context).catch(() => undefined);
  try {
    if (agents) await act(agents, signal);
  } catch {
    // The explanation is complete without it.
  } finally {
    await agents?.close();
  }
}

async function lastOutput({ terminal }: Context, agents: Agents, instances: readonly LogOrigin[], signal: AbortSignal): Promise<string> {
  let text = '';
  for (const { instance_id: id, node_id: node, service } of instances.slice(0, mostInstances)) {
    const lines: string[] = [];
    try {
      for await (const items of agents.read(node, logsPath(service, id, { follow: false, tail: mostLines }), signal))
        for (const item of items) if ('text' in item) lines.push(`  ${safe(item.text, terminal.colour)}\n`);
    } catch {
      // An instance that never started has no output.
    }
    if (lines.length > 0) text += `last output of ${id}:\n${lines.slice(-mostLines).join('')}`;
  }
  return text;
}
