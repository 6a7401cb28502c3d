// Takes images from users, as src/api/image-protocol.ts defines it, and reports the instances with an outdated image.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { refuse } from '#api/clients/gate.ts';
import type { ImageOfStack, PushRequest } from '#api/image-protocol.ts';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import type { Driver } from '#agent/core/driver.ts';
import type { PushedImages } from '#agent/images/pushed-images.ts';
import { receiveArchive } from './archives.ts';

export interface ImageSource {
  images: Pick<PushedImages, 'keep' | 'receive'>;
  findOutdated?: Driver['findOutdated'];
  policy: () => NodePolicy;
}

/** Handles a request to keep an image that the node has, or to receive one, if the node's policy allows pushes. */
export async function answerImages(
  { images, policy }: ImageSource,
  client: ClientCertificate,
  asked: ImageOfStack | PushRequest,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const refusal = functionRefusal('push', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (!('sizes' in asked)) {
    if (await images.keep(asked.id, asked.stack)) return void response.writeHead(200, { connection: 'close' }).end();
    return refuse(response, 404, 'not_found', 'this node does not have the image');
  }
  if (request.headers.upgrade === undefined)
    return refuse(response, 400, 'invalid_argument', 'a push needs a websocket');
  await images.receive(client.user, asked, (load) => receiveArchive(request, load));
}

/** Responds with the instances of a service that run an outdated image. */
export async function answerOutdated(
  { findOutdated }: ImageSource,
  service: string,
  response: ServerResponse,
): Promise<void> {
  const found = (await findOutdated?.(service)) ?? [];
  response.writeHead(200, { 'content-type': 'application/x-ndjson', connection: 'close' });
  response.end(`${JSON.stringify({ found })}\n`);
}
