// The memory of forwarded reads, on real sockets.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import { type AddressInfo, connect, createServer as createTcp, type Server, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { Backlog } from '#http2/backlog.ts';
import { systemClock as clock } from '#platform/time/clock.ts';
import { writeRequestHead } from '#mesh-agent/http1/message-head.ts';
import { Pool } from '#mesh-agent/http1/pool.ts';
import { exchange } from '#mesh-agent/http1/proxy-request.ts';
import { noneDropped } from '#mesh-agent/http1/reserved-headers.ts';
import { Http1Front } from '#mesh-agent/http1/server.ts';
import { defaultLimits as limits } from './limits.ts';
import { freeable } from './read-memory.ts';
import { splice } from './splice.ts';

/** Forwards between two sockets. */
type Proxy = (near: Socket, far: Socket, backlog: Backlog) => void;

const proxies: Record<string, Proxy> = {
  'HTTP/1': (near, far, backlog) => {
    const pool = new Pool({ connect: () => Promise.resolve(far), idleMs: 0, clock, limits });
    const options = { pool, dropFromAnswer: noneDropped, closeAfter: () => false, splice: limits, clock };
    const front = new Http1Front(
      async (downstream, request) => {
        const head = writeRequestHead(request, request.target, request.fields.passed(noneDropped));
        await exchange({ ...options, downstream, request, head, headTimeoutMs: limits.idleMs });
      },
      { clock, limits, keepAliveMs: limits.keepAliveMs },
    );
    front.take(near, backlog);
  },
  TCP: (near, far, backlog) => void splice(near, far, { ...limits, backlog, clock }),
};

async function listen(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

for (const [name, proxy] of Object.entries(proxies)) {
  test(`${name}: large reads are freed in both directions, and arrive unchanged at a client that pauses`, async (t) => {
    const app = createServer((req, res) => void buffer(req).then((body) => res.end(body)));
    const far = connect({ host: '127.0.0.1', port: await listen(t, app), allowHalfOpen: true });
    const front = createTcp({ allowHalfOpen: true });
    const sent = randomBytes(32 * 1024 * 1024);
    const asked = request({ host: '127.0.0.1', port: await listen(t, front), method: 'POST' }).end(sent);
    const [near] = (await once(front, 'connection')) as [Socket];
    const backlog = new Backlog(limits.clientBytes, clock);
    const reads: Buffer[] = [];
    for (const socket of [near, far]) {
      socket.on('data', (bytes: Buffer) => reads.push(bytes));
      t.after(() => socket.destroy());
    }

    proxy(near, far, backlog);
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    await waitFor('a write that waits for the client', () => near.writableLength > 0);

    assert.ok(sent.equals(await buffer(response)));
    const keptBytes = reads.reduce((sum, { length }) => sum + length, 0);
    assert.ok(keptBytes < sent.length / 4, `${keptBytes} bytes were not freed`);
  });
}

test('bytes that share their memory are never freed', () => {
  const pooled = Buffer.allocUnsafe(Buffer.poolSize / 2 - 1);
  const afterHead = Buffer.alloc(65_536).subarray(100);
  assert.deepEqual([freeable(pooled), freeable(afterHead)], [undefined, undefined]);
});
