// Sends the usage of this node and its instances.
import type { ServerResponse } from 'node:http';
import type { NodePolicy } from '#model/core/generated.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { Log, SidecarAdmin } from '#platform/ports.ts';
import { type HistoryQuery, linesOfHistory, type NodeHistory } from '#plan/explain/usage/history.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';

export interface UsageSource {
  usage: { load(): Promise<NodeLoad> };
  history: { read(query: HistoryQuery, signal: AbortSignal): Promise<NodeHistory> };
  sidecarOf: (service: string) => Pick<SidecarAdmin, 'countedCalls' | 'services'>;
  policy: () => NodePolicy;
  log: Log;
}

/** Sends the current usage. */
export function answerUsage(source: UsageSource, response: ServerResponse): Promise<void> {
  return answerLines(source, response, async () => [await source.usage.load()]);
}

/** Sends the usage, restarts and requests of a range of time; no line if the file can't be read. */
export function answerHistory(source: UsageSource, response: ServerResponse, query: HistoryQuery): Promise<void> {
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  return answerLines(source, response, () =>
    source.history.read(query, gone.signal).then(linesOfHistory, (thrown: unknown) => {
      if (!gone.signal.aborted) source.log.warn({ err: thrown }, 'could not read the history of usage');
      return [];
    }),
  );
}

/** Sends the recent calls of each instance of a service. An instance whose sidecar does not respond is left out. */
export function answerCalls(source: UsageSource, response: ServerResponse, service: string): Promise<void> {
  return answerLines(source, response, async () => {
    const sidecar = source.sidecarOf(service);
    const { instances = [] } = (await sidecar.services())?.find((candidate) => candidate.service === service) ?? {};
    const counts = await Promise.all(instances.map((id) => sidecar.countedCalls(service, id)));
    return counts.flatMap((count, at) => (count ? [{ instance_id: instances[at], ...count }] : []));
  });
}

/** Sends each result as a line of JSON, if the user may read the node's usage. */
export async function answerLines(
  { policy }: Pick<UsageSource, 'policy'>,
  response: ServerResponse,
  read: () => Promise<object[]>,
): Promise<void> {
  const refusal = functionRefusal('usage', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  response.setHeaders(
    new Headers({ 'content-type': 'application/json', 'cache-control': 'no-store', connection: 'close' }),
  );
  // Proves to the client that the agent answers: a measurement takes seconds.
  response.flushHeaders();
  response.end((await read()).map((line) => `${JSON.stringify(line)}\n`).join(''));
}
