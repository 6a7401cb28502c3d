// The routes of two stacks on one sidecar, while those of the first use all that they may.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import { reservedService } from '#model/network/rules.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';

const starting = { state: 'starting' } as const;

/** Starts a route to a service of each stack. The apps respond with their names, but never to `/hang`. */
async function start(t: TestContext, limits: Partial<Limits>, hasLocalCalls = true) {
  const mesh = await Mesh.create();
  t.after(() => mesh.close());

  const startRoute = async (service: string, stack: string) => {
    const hung: IncomingMessage[] = [];
    const app = createServer((incoming, response) => {
      if (incoming.url === '/hang') hung.push(incoming);
      else response.end(service);
    });
    const instance = { id: `${service}-0`, app: await freePort(), mesh: await freePort() };
    await once(app.listen(instance.app, '127.0.0.1'), 'listening');
    mesh.onClose(() => app.close().closeAllConnections());
    await mesh.service(service, { stack });
    await mesh.placeIdentity(service);
    await mesh.place({ name: service, protocol: 'http', instances: [instance] });

    const port = await freePort();
    const ask = async (path = '/'): Promise<string> => {
      const sent = request({ host: '127.0.0.1', port, path, agent: false }).end();
      mesh.onClose(() => void sent.destroy());
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      return text(response);
    };
    return {
      upstream: { service, port },
      hung,
      ask: (path?: string) => ask(path).catch(() => 'reset'),
      report: (fields: Partial<ServiceInstance> = {}) => mesh.instance(service, instance.id, instance.mesh, fields),
    };
  };
  const first = await startRoute('shop-web', 'shop');
  const second = await startRoute('shop-api', 'shop');
  const other = await startRoute('blog-web', 'blog');

  await mesh.placeIdentity(reservedService);
  await mesh.place({ name: reservedService, upstreams: [first.upstream, second.upstream, other.upstream] });
  await mesh.start(limits, { hasLocalCalls });
  return { first, other, second };
}

test('if the routes of a stack hold as many requests as they may, another stack still holds its own', async (t) => {
  const { first, other, second } = await start(t, { clientConnections: 4 });
  for (const route of [first, second, other]) await route.report(starting);
  assert.match(await Promise.race([first.ask(), first.ask(), second.ask()]), /too many requests wait/);

  const answers = [other.ask(), other.ask(), other.ask()];
  await Promise.race(answers);
  await other.report();
  const served = (await Promise.all(answers)).filter((answer) => answer === 'blog-web');
  assert.equal(served.length, 2);
});

for (const limit of ['clientConnections', 'clientCalls'])
  for (const hasLocalCalls of [true, false]) {
    const where = hasLocalCalls ? 'on the same machine' : 'on another machine';

    test(`if an app ${where} hangs with all ${limit}, only the routes of its stack fail`, async (t) => {
      const { first, other, second } = await start(t, { [limit]: 2 }, hasLocalCalls);
      for (const route of [first, second, other]) await route.report();
      void Promise.all([first.ask('/hang'), first.ask('/hang')]);
      await waitFor('the requests to reach the app', () => first.hung.length === 2);

      assert.equal(await other.ask(), 'blog-web');
      assert.notEqual(await second.ask(), 'shop-api');
    });
  }
