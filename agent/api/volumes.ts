// Lists the volumes of this node, deletes one, and finds the data and the networks of other programs.
import type { ServerResponse } from 'node:http';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import { refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { Driver } from '#agent/core/driver.ts';
import type { NodeVolumes } from '#agent/explain/usage/volumes.ts';

export interface VolumeSource {
  volumes: Pick<NodeVolumes, 'find' | 'list' | 'remove'>;
  foreign?: Driver['foreign'];
  externalNetworks?: Driver['externalNetworks'];
  policy: () => NodePolicy;
}

const head = { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store', connection: 'close' };

export async function answerVolumes({ policy, volumes }: VolumeSource, response: ServerResponse): Promise<void> {
  const refusal = functionRefusal('usage', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  // Proves to the client that the agent answers: measurements take seconds.
  response.writeHead(200, head).flushHeaders();
  response.end((await volumes.list()).map((volume) => `${JSON.stringify(volume)}\n`).join(''));
}

export async function answerDeletion(
  { policy, volumes }: VolumeSource,
  client: ClientCertificate,
  name: string,
  response: ServerResponse,
): Promise<void> {
  const refusal = functionRefusal('volumes', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (await volumes.remove(client.user, name)) response.writeHead(200, head).end();
  else refuse(response, 404, 'not_found', `this node has no volume ${name}`);
}

/**
 * Responds with what `find` returns about data and containers that PhotonCloud does not manage, if the node's policy
 * allows `purpose`.
 */
export async function answerFound(
  { foreign, policy }: VolumeSource,
  find: (foreign: Driver['foreign']) => unknown,
  response: ServerResponse,
  purpose: 'takeover' | 'volumes' = 'volumes',
): Promise<void> {
  const refusal = functionRefusal(purpose, policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  // Proves to the client that the agent answers: a disk may have to spin up.
  response.writeHead(200, head).flushHeaders();
  const found = await find(foreign);
  response.end(`${JSON.stringify({ found })}\n`);
}

export async function answerExternalNetworks(
  { externalNetworks }: VolumeSource,
  response: ServerResponse,
): Promise<void> {
  response.writeHead(200, head).flushHeaders();
  response.end(`${JSON.stringify({ found: (await externalNetworks?.list()) ?? [] })}\n`);
}
