// How many instances one request reaches, over both sidecars.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { test, type TestContext } from 'node:test';
import { Pool } from '#mesh-agent/http1/pool.ts';
import { type ReplicaOptions, startReplicas } from '#mesh-agent/testing/replicas.ts';

async function start(t: TestContext, options: ReplicaOptions) {
  const web = await startReplicas(t, options);
  const ask = async (path = '/', method = 'GET'): Promise<string> => {
    const sent = get({ host: '127.0.0.1', port: web.port, path, method, agent: false });
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
    return String(response.headers['x-photoncloud-error'] ?? response.statusCode);
  };
  await web.warm(() => ask());
  return { ...web, ask };
}

const ways = {
  'reused connections': {},
  'new connections': { closes: true },
  'apps without a sidecar': { hasSidecar: false },
};

for (const [way, options] of Object.entries(ways)) {
  for (const [count, left] of [
    [2, 1],
    [3, 1],
    [5, 3],
  ] as const)
    test(`with ${way}, a request that crashes its app leaves ${left} of ${count} instances`, async (t) => {
      const { ask, running } = await start(t, { count, ...options });
      assert.deepEqual([await ask('/exit'), running()], ['upstream_failed', left]);
      assert.equal(await ask(), '200');
    });

  test(`with ${way}, a request whose app crashes for another reason gets the response of another instance`, async (t) => {
    const { ask, running } = await start(t, { count: 3, ...options });
    assert.deepEqual([await ask('/exit-once'), running()], ['200', 2]);
  });
}

test('an instance that is listed but has crashed does not count as one that remains', async (t) => {
  const { ask, running } = await start(t, { count: 3 });
  assert.deepEqual([await ask('/exit-once'), await ask('/exit'), running()], ['200', 'upstream_failed', 1]);
});

test('a POST, and a GET with retries: 0, reach one instance', async (t) => {
  const posted = await start(t, { count: 3 });
  assert.deepEqual([await posted.ask('/exit', 'POST'), posted.running()], ['upstream_failed', 2]);
  const strict = await start(t, { count: 3, traffic: { retries: 0 } });
  assert.deepEqual([await strict.ask('/exit'), strict.running()], ['upstream_failed', 2]);
});

for (const hasSidecar of [true, false]) {
  const apps = hasSidecar ? 'an app' : 'an app without a sidecar';

  test(`${apps} that closes a reused connection gets the request again, even if it is the only instance`, async (t) => {
    const { ask, timesOf } = await start(t, { count: 1, hasSidecar });
    assert.deepEqual([await ask('/drop-once'), timesOf('/drop-once')], ['200', 2]);
  });

  test(`${apps} cannot report a request as unsent`, async (t) => {
    const { ask, timesOf } = await start(t, { count: 3, hasSidecar });
    assert.deepEqual([await ask('/forged', 'DELETE'), timesOf('/forged')], ['502', 1]);
  });

  test(`if ${apps} exits just before a reused connection gets the request, even the last instance gets it`, async (t) => {
    const { ask, replicas, running } = await start(t, { count: 2, hasSidecar });
    const take = Reflect.get(Pool.prototype, 'take');
    t.mock.method(Pool.prototype, 'take', function (this: Pool) {
      const found = take.call(this);
      if (running() === 2) replicas.find(({ port }) => port === found?.stream.remotePort)?.exit();
      return found;
    });
    assert.deepEqual([await ask(), running()], ['200', 1]);
  });
}
