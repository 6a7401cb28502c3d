import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { PhotonError } from '#model/core/errors.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { createRegistry, parseListen, serveHealth } from './health-server.ts';
import { startListening } from './listen.ts';

test('serves health, readiness and metrics, and nothing else', async () => {
  let unready: string | undefined = 'no store yet';
  const server = await serveHealth({
    listen: '127.0.0.1:0',
    registry: createRegistry(),
    log: silentLog,
    unhealthy: () => undefined,
    unready: () => unready,
  });
  const base = `http://127.0.0.1:${server.port}`;
  const ask = async (path: string, method = 'GET'): Promise<[number, string]> => {
    const response = await fetch(base + path, { method });
    return [response.status, await response.text()];
  };
  try {
    assert.deepEqual(await ask('/healthz'), [200, 'ok\n']);
    assert.deepEqual(await ask('/readyz'), [503, 'no store yet\n']);
    unready = undefined;
    assert.deepEqual(await ask('/readyz?x=1'), [200, 'ok\n']);
    const [status, metrics] = await ask('/metrics');
    assert.equal(status, 200);
    assert.match(metrics, /process_resident_memory_bytes \d/);
    assert.equal((await ask('/'))[0], 404);
    assert.equal((await ask('/healthz', 'POST'))[0], 405);
  } finally {
    await server.close();
  }
  await assert.rejects(fetch(`${base}/healthz`));
});

test('an exception ends only its request, and is counted', async () => {
  continueAfterExceptions(silentLog);
  const server = await serveHealth({
    listen: '127.0.0.1:0',
    registry: createRegistry(),
    log: silentLog,
    unhealthy: () => assert.fail('oops'),
    unready: () => undefined,
  });
  const base = `http://127.0.0.1:${server.port}`;
  try {
    await assert.rejects(fetch(`${base}/healthz`));
    assert.match(
      await (await fetch(`${base}/metrics`)).text(),
      /photoncloud_exceptions_total\{what="health_request"\} 1\n/,
    );
  } finally {
    await server.close();
  }
});

test('if its port is in use, the server warns once, and listens when the port is free', async () => {
  const options = { registry: createRegistry(), log: silentLog, unhealthy: () => undefined, unready: () => undefined };
  const first = await serveHealth({ ...options, listen: '127.0.0.1:0' });
  const listen = `127.0.0.1:${first.port}`;
  const clock = new SimulatedClock();
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (fields: object) => void warnings.push(JSON.stringify(fields)) };
  let attempts = 0;
  const start: typeof startListening = (...given) => startListening(...given).finally(() => attempts++);
  const second = await serveHealth({ ...options, clock, listen, log, start, unready: () => 'second' }).catch(
    async (thrown: unknown) => {
      await first.close();
      throw thrown;
    },
  );
  try {
    await clock.advance(5000);
    await waitFor('a second attempt', () => attempts >= 2);
    await first.close();
    await waitFor('the second server', async () => {
      await clock.advance(5000);
      return (await (await fetch(`http://${listen}/readyz`)).text()) === 'second\n';
    });
    assert.equal(warnings.length, 1);
    assert.match(warnings.join(), new RegExp(`${listen}.*EADDRINUSE`));
  } finally {
    await Promise.all([first.close(), second.close()]);
  }
});

test('all forms of a listen address are accepted', () => {
  assert.deepEqual(parseListen(':80'), { host: '::', port: 80 });
  assert.deepEqual(parseListen('[::1]:9101'), { host: '::1', port: 9101 });
  assert.deepEqual(parseListen('127.0.0.1:0'), { host: '127.0.0.1', port: 0 });
  for (const listen of ['80', 'a:b', 'a:99999']) assert.throws(() => parseListen(listen), PhotonError);
});
