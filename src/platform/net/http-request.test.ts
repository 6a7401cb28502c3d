import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { patienceMs } from '#e2e/harness/scratch.ts';
import { exchange } from './http-request.ts';

test('returns a whole response, or the reason: no response, a slow one, or one over the limit', async () => {
  let answer: RequestListener = (_, response) => response.writeHead(201).end('hello');
  const server = createServer((request, response) => answer(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const ask = (timeoutMs: number) => exchange({ host: '127.0.0.1', port }, { timeoutMs, largestAnswer: 1000 });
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
