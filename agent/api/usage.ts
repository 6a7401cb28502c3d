// Sends the usage of this node and its instances.
import type { ServerResponse } from 'node:http';
import type { ClientCertificate, NodePolicy } from '#model/generated.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/access/api-access.ts';
import type { History } from '#plan/usage/history.ts';
import type { NodeLoad } from '#plan/usage/usage.ts';

export interface UsageSource {
  usage: { load(): Promise<NodeLoad>; history(service: string): Promise<History> };
  policy: () => NodePolicy;
}

/** With `service`, sends its history instead. */
export async function answerUsage(
  { policy, usage }: UsageSource,
  client: ClientCertificate,
  response: ServerResponse,
  service?: string,
): Promise<void> {
  const refusal = functionRefusal('usage', client, policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-store', connection: 'close' });
  // Proves to the client that the agent answers: a measurement takes seconds.
  response.flushHeaders();
  response.end(`${JSON.stringify(service === undefined ? await usage.load() : { history: await usage.history(service) })}\n`);
}
