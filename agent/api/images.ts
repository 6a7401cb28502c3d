// Takes images from people; src/api/image-protocol.ts defines the requests.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createWebSocketStream, type WebSocket } from 'ws';
import { refuse } from '#api/clients/gate.ts';
import type { PushAnswer, PushRequest } from '#api/image-protocol.ts';
import { asPhotonError } from '#model/errors.ts';
import type { ClientCertificate, NodePolicy } from '#model/generated.ts';
import { functionRefusal } from '#plan/access/api-access.ts';
import type { Log } from '#platform/ports.ts';
import type { PushedImages } from '#agent/images/pushed-images.ts';
import { grantChannel } from './channel.ts';

export interface ImageSource {
  images: Pick<PushedImages, 'keep' | 'receive'>;
  policy: () => NodePolicy;
  log: Log;
}

export async function answerImages(
  { images, log, policy }: ImageSource,
  client: ClientCertificate,
  asked: { id: string } | PushRequest,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const refusal = functionRefusal('push', client, policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (!('sizes' in asked)) {
    if (await images.keep(asked.id)) return void response.writeHead(200, { connection: 'close' }).end();
    return refuse(response, 404, 'not_found', 'this node does not have the image');
  }
  if (request.headers.upgrade === undefined) return refuse(response, 400, 'invalid_argument', 'a push needs a websocket');
  const granted: { channel?: WebSocket } = {};
  const answer: PushAnswer = {};
  try {
    await images.receive(client.user, asked, async () => {
      granted.channel = await grantChannel(request);
      const sent = createWebSocketStream(granted.channel).on('error', () => undefined);
      return sent[Symbol.asyncIterator]();
    });
  } catch (thrown) {
    if (!granted.channel) throw thrown;
    const error = asPhotonError(thrown);
    log.warn({ err: error, user: client.user, image: asked.id }, 'could not load a pushed image');
    answer.problem = error.message;
  }
  granted.channel?.send(JSON.stringify(answer));
  granted.channel?.close();
}
