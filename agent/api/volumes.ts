// Lists the volumes of this node, and deletes one.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ClientCertificate, NodePolicy } from '#model/generated.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/access/api-access.ts';
import type { NodeVolumes } from '#agent/usage/volumes.ts';

export interface VolumeSource {
  volumes: Pick<NodeVolumes, 'has' | 'list' | 'remove'>;
  policy: () => NodePolicy;
}

/** `name`: of the volume in the request; absent if it asks for all. */
export async function answerVolumes(
  { policy, volumes }: VolumeSource,
  client: ClientCertificate,
  name: string | undefined,
  { method }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const isDeletion = method === 'DELETE' && name !== undefined;
  if (!isDeletion && (method !== 'GET' || name !== undefined))
    return refuse(response, 404, 'not_found', 'known: GET /v1/volumes, DELETE /v1/volumes/NAME');
  const refusal = functionRefusal(isDeletion ? 'volumes' : 'usage', client, policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (isDeletion && !(await volumes.remove(client.user, name)))
    return refuse(response, 404, 'not_found', `this node has no volume ${name}`);
  const head = { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store', connection: 'close' };
  if (isDeletion) return void response.writeHead(200, head).end();
  response.writeHead(200, head);
  // Proves to the client that the agent answers: measurements take seconds.
  response.flushHeaders();
  response.end((await volumes.list()).map((one) => `${JSON.stringify(one)}\n`).join(''));
}
