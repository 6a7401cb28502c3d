// How many instances one request reaches behind real Caddys, whose HTTP client has retries of its own.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, before, describe, test, type TestContext } from 'node:test';
import { condaProgram } from '#testing/real-parts.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { type RunningCaddy, startCaddy } from '#testing/servers/caddy.ts';
import { type ReplicaOptions, startReplicas } from '#mesh-agent/testing/replicas.ts';
import { desiredServer } from '#plan/ingress/node/caddy.ts';

function testCaddy(command: () => string): void {
  let caddy: RunningCaddy;
  before(async () => {
    caddy = await startCaddy(command());
  });
  after(() => caddy.stop());

  async function start(t: TestContext, options: ReplicaOptions) {
    const web = await startReplicas(t, options);
    const port = await freePort();
    const listen = [`127.0.0.1:${port}`];
    const route = {
      id: 'r',
      host: 'web.example',
      path: '/',
      service: 'web',
      upstream_addr: `127.0.0.1:${web.port}`,
      created_revision: 1,
    };
    const table = { revision: 1, listen, routes: [{ ...route, grpc: options.isHttp2 === true }] };
    const photoncloud = desiredServer(table, { listen, running: { known: true, value: {} }, secrets: new Map() }, []);
    const write = { method: 'POST', headers: { 'content-type': 'application/json', origin: caddy.admin } };
    const body = JSON.stringify({ http: { servers: { photoncloud } } });
    await waitFor(
      'Caddy to take the route',
      async () => (await fetch(`${caddy.admin}/config/apps`, { ...write, body })).ok,
    );
    const ask = async (path = '/'): Promise<number | undefined> => {
      const sent = get({ host: '127.0.0.1', port, path, headers: { host: route.host }, agent: false });
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      await text(response);
      return response.statusCode;
    };
    await web.warm(() => ask());
    return { ...web, ask };
  }

  const rows: [ReplicaOptions, number][] = [
    [{ count: 2 }, 1],
    [{ count: 3 }, 1],
    [{ count: 5 }, 3],
    [{ count: 3, hasSidecar: false }, 1],
    [{ count: 3, isHttp2: true }, 2],
    [{ count: 3, isHttp2: true, hasSidecar: false }, 2],
  ];
  for (const [options, left] of rows)
    test(`a GET that crashes its app leaves ${left} of ${JSON.stringify(options)}`, async (t) => {
      const { ask, running } = await start(t, options);
      assert.deepEqual([await ask('/exit'), running()], [502, left]);
    });

  for (const [path, options] of [
    ['/exit-late', {}],
    ['/exit-late', { isHttp2: true }],
    ['/malformed', {}],
    ['/malformed', { hasSidecar: false }],
  ] as const)
    test(`a response that breaks after its head is not requested again: ${path} ${JSON.stringify(options)}`, async (t) => {
      const { ask, timesOf } = await start(t, { count: 3, ...options });
      await ask(path).catch(() => undefined);
      assert.equal(timesOf(path), 1);
    });
}

describe('Caddy 2.6', () => testCaddy(() => 'caddy'));
describe('a current Caddy', () => testCaddy(() => condaProgram('caddy')));
