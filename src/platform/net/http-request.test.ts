import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent as PlainAgent, createServer, type RequestListener } from 'node:http';
import { Agent } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { test } from 'node:test';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { exchange, type HttpRequest, openResponse, readBody } from './http-request.ts';

test('returns a whole response, or the reason: no response, a slow one, or one over the limit', async () => {
  let answer: RequestListener = (_, response) => response.writeHead(201).end('hello');
  const server = createServer((request, response) => answer(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const ask = (timeoutMs: number) => exchange({ host: '127.0.0.1', port }, { timeoutMs, maxAnswerBytes: 1000 });
  try {
    const { status, text } = await ask(patienceMs);
    assert.deepEqual([status, text], [201, 'hello']);
    const late = { code: 'ETIMEDOUT', message: 'timed out after 0.2 s' };
    answer = () => undefined;
    await assert.rejects(ask(200), late);
    answer = (_, response) => {
      const timer = setInterval(() => response.write(' '), 20);
      response.on('close', () => clearInterval(timer));
    };
    await assert.rejects(ask(200), late);
    answer = (_, response) => response.end('x'.repeat(2000));
    await assert.rejects(ask(patienceMs), /the response is too long/);
  } finally {
    server.closeAllConnections();
    server.close();
  }
});

test('the deadline covers a name lookup, a TLS handshake and a proxy that never answer, and closes the connection', async (context) => {
  const closed: Promise<unknown>[] = [];
  const silent = createTcpServer((socket) =>
    closed.push(new Promise((resolve) => socket.on('error', resolve).on('end', resolve).resume())),
  );
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  context.after(() => silent.close());
  const { port } = silent.address() as AddressInfo;
  const requests: HttpRequest[] = [
    { host: 'example.test', lookup: () => undefined },
    { protocol: 'https:', host: '127.0.0.1', port },
    {
      protocol: 'https:',
      host: 'example.test',
      agent: new Agent({ proxyEnv: { HTTPS_PROXY: `http://127.0.0.1:${port}` } }),
    },
  ];
  const asked = requests.flatMap((request) => [
    exchange(request, { timeoutMs: 200, maxAnswerBytes: 1000 }),
    openResponse(request, 200),
  ]);
  await Promise.all(asked.map((request) => assert.rejects(request, { code: 'ETIMEDOUT' })));
  await waitFor('all connections', () => closed.length === 4);
  await Promise.all(closed);
});

test('after the reset of a reused connection, only a GET or a request with an idempotency key is repeated', async (context) => {
  const used = new WeakSet<object>();
  let resetsAll = false;
  const server = createServer(({ socket }, response) => {
    if (resetsAll || used.has(socket)) socket.resetAndDestroy();
    else response.end('hello');
    used.add(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const agent = new PlainAgent({ keepAlive: true });
  context.after(() => server.close());
  const ask = async (more: HttpRequest = {}): Promise<string> => {
    const { port } = server.address() as AddressInfo;
    const { response } = await openResponse({ host: '127.0.0.1', port, agent, ...more }, patienceMs);
    return readBody(response, { timeoutMs: patienceMs, maxAnswerBytes: 100 });
  };
  assert.deepEqual([await ask(), await ask()], ['hello', 'hello']);
  assert.equal(await ask({ method: 'POST', headers: { 'idempotency-key': 'one' } }), 'hello');
  await assert.rejects(ask({ method: 'POST' }), { code: 'ECONNRESET' });
  assert.deepEqual(
    [await ask({ headers: { connection: 'close' } }), await ask({ method: 'POST' })],
    ['hello', 'hello'],
  );
  resetsAll = true;
  await assert.rejects(ask(), { code: 'ECONNRESET' });
});
