// The history of requests and restarts, from Debian's Caddy and the sidecars of two nodes to `top`. It waits for the
// end of a minute.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { apply, eventually, nodesActive, nodesOf, rollOut, serviceOf } from '#e2e/scenarios/support.ts';
import type { PastRow } from '#plan/explain/usage/history.ts';

let cluster: Cluster;

const app = `require('node:http').createServer(({ headers, url }, response) => {
  if (url === '/exit') process.exit(3);
  setTimeout(() => response.writeHead(url === '/fail' ? 500 : 200).end(JSON.stringify(headers)), url === '/slow' ? 300 : 0);
}).listen(process.env.PORT, process.env.HOST);`;

before(async () => {
  cluster = await startCluster({ name: 'history', nodes: 2, firstHost: 45 });
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })));
  await nodesActive(cluster);
  const routes = [{ host: 'shop.example' }, { host: 'shop.example', path: '/slow' }];
  await rollOut(cluster, {
    ...serviceOf('web', { routes }),
    run: { driver: 'process', command: [process.execPath, '-e', app] },
  });
});

after(() => cluster?.stop());

/** The client claims another route, and asks Caddy to drop the header. */
async function ask(node: number, path: string): Promise<string> {
  const { ip: host, ingressPort: port } = cluster.agents[node] ?? assert.fail();
  const headers = { host: 'shop.example', 'x-photoncloud-route': 'forged', connection: 'x-photoncloud-route' };
  const [response] = (await once(get({ host, port, path, headers, agent: false }), 'response')) as [IncomingMessage];
  return text(response);
}

const top = async (subject: string) =>
  (await cluster.ctlJson<{ rows: PastRow[] }>(['top', subject, '--since', '1h'])).rows;

test('top has the requests of each route through both nodes and a restart, even after the agents have restarted', async () => {
  for (const node of [0, 1])
    for (const path of ['/', '/fail', '/slow']) assert.doesNotMatch(await ask(node, path), /photoncloud-route/);
  await ask(0, '/exit');
  await eventually(cluster, 'the recorded minute', async () => {
    const [web] = await top('services');
    return web?.requests === 7 && Boolean(web.restarts) && (await top('nodes')).every((row) => row.memory_bytes);
  });
  for (const agent of cluster.agents) {
    await agent.program.stop();
    agent.start();
  }
  await eventually(cluster, 'the agents', async () => (await cluster.ctl(['top', '--since', '1h'])).code === 0);
  const routes = await top('routes');
  assert.deepEqual(
    routes.map(({ route, requests, errors }) => [route, requests, errors]),
    [
      ['shop.example/', 5, 3],
      ['shop.example/slow', 2, 0],
    ],
  );
  assert.ok((routes[1]?.latency_p50_ms ?? 0) >= 256);
});
