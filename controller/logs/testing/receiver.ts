// A receiver of logs whose responses a test chooses.
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { TestContext } from 'node:test';

type Respond = (request: IncomingMessage, body: unknown) => Promise<[status: number, body: string]>;

/** Listens until the test ends, and returns its origin. */
export async function startReceiver(t: TestContext, respond: Respond): Promise<string> {
  const server = createServer((request, response) => {
    void json(request)
      .then((body) => respond(request, body))
      .then(([status, body]) => response.writeHead(status).end(body));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
