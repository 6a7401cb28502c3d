// A server in place of Docker, for tests of its client.
import { createServer, type RequestListener, type Server } from 'node:http';
import type { EngineVersion } from '#plan/apps/instances/engine-api.ts';

/**
 * Answers the negotiation of the API version, by default as Docker 20.10, and passes all other requests to `listener`.
 */
export function createEngineServer(
  listener?: RequestListener,
  version = (): EngineVersion => ({ ApiVersion: '1.41' }),
): Server {
  return createServer((request, answer) =>
    request.url === '/version' ? answer.end(JSON.stringify(version())) : listener?.(request, answer),
  );
}
