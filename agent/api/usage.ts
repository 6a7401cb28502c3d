// Sends the usage of this node and its instances.
import type { ServerResponse } from 'node:http';
import type { NodePolicy } from '#model/core/generated.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { SidecarAdmin } from '#platform/ports.ts';
import type { History } from '#plan/explain/usage/history.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';

export interface UsageSource {
  usage: { load(): Promise<NodeLoad>; history(service: string): Promise<History> };
  sidecarOf: (service: string) => Pick<SidecarAdmin, 'countedCalls' | 'services'>;
  policy: () => NodePolicy;
}

/** Sends the current usage, or the history of `service` if that is given. */
export function answerUsage(source: UsageSource, response: ServerResponse, service?: string): Promise<void> {
  const { usage } = source;
  return answerLines(source, response, async () => [
    service === undefined ? await usage.load() : { history: await usage.history(service) },
  ]);
}

/** Sends the recent calls of each instance of a service. An instance whose sidecar does not answer is left out. */
export function answerCalls(source: UsageSource, response: ServerResponse, service: string): Promise<void> {
  return answerLines(source, response, async () => {
    const sidecar = source.sidecarOf(service);
    const { instances = [] } = (await sidecar.services())?.find((one) => one.service === service) ?? {};
    const counts = await Promise.all(instances.map((id) => sidecar.countedCalls(service, id)));
    return counts.flatMap((count, at) => (count ? [{ instance_id: instances[at], ...count }] : []));
  });
}

/** Sends each result as a line of JSON, if the person may read the node's usage. */
export async function answerLines(
  { policy }: Pick<UsageSource, 'policy'>,
  response: ServerResponse,
  read: () => Promise<object[]>,
): Promise<void> {
  const refusal = functionRefusal('usage', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  response.setHeaders(new Headers({ 'content-type': 'application/json', 'cache-control': 'no-store', connection: 'close' }));
  // Proves to the client that the agent answers: a measurement takes seconds.
  response.flushHeaders();
  response.end((await read()).map((line) => `${JSON.stringify(line)}\n`).join(''));
}
