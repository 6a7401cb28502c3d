// A route that keeps failing, from Debian's Caddy to an alert. It waits for the ends of three minutes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster } from '#testing/cluster.ts';
import { apply, call, eventually, ingressOf, nodesActive, nodesOf, serviceOf } from '#e2e/scenarios/support.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';

/** An app that passes its health check, and runs `respond` for other requests. */
function appOf(name: string, respond: string) {
  const code = `require('node:http').createServer(({ url }, response) => {
    if (url === '/healthz') response.end();
    else ${respond};
  }).listen(process.env.PORT, process.env.HOST);`;
  const run = { driver: 'process', command: [process.execPath, '-e', code] };
  return { kind: 'Service', ...serviceOf(name, { routes: [{ host: `${name}.example` }] }), run };
}

test('routes whose requests all fail send an alert, which a new revision resolves; one broken path sends none', async (t) => {
  const alerts: Alert[] = [];
  const subjectsOf = (list: 'firing' | 'resolved'): string[] =>
    alerts
      .flatMap((alert) => alert[list].flatMap(({ reason, subject }) => (reason === 'route_fails' ? subject : [])))
      .sort();
  const hook = createServer((request, response) => {
    void json(request).then((alert) => alerts.push(alert as Alert) && response.end());
  }).listen(0, '127.0.0.1');
  await once(hook, 'listening');
  t.after(() => hook.close().closeAllConnections());
  const cluster = await startCluster({ name: 'route-errors', nodes: 1, firstHost: 48 });
  t.after(() => cluster.stop());
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker', 'ingress'] })));
  await nodesActive(cluster);
  const url = `http://127.0.0.1:${(hook.address() as AddressInfo).port}/\n`;
  assert.equal((await cluster.ctl(['cluster', 'alert', 'add', 'ops', '--delay', '1s'], url)).code, 0);
  const deploy = async (app: object): Promise<void> => {
    const { code, stderr, stdout } = await cluster.ctl(['apply', '-f', '-', '--wait'], JSON.stringify(app));
    assert.equal(code, 0, stdout + stderr);
  };
  const shop = appOf('shop', 'response.writeHead(500).end()');
  await deploy(shop);
  await deploy(appOf('mute', 'response.destroy()'));
  await deploy(appOf('blog', "response.writeHead(url === '/broken' ? 500 : 200).end()"));

  const ingress = ingressOf(cluster);
  const endMs = performance.now() + 240_000;
  while (subjectsOf('firing').length < 2) {
    assert.ok(performance.now() < endMs, `no alert after four minutes: ${JSON.stringify(alerts)}`);
    for (const name of ['shop', 'mute', 'blog']) await call(ingress, `${name}.example`, '/');
    for (let scans = 0; scans < 20; scans++) await call(ingress, 'blog.example', '/broken');
    await sleep(5000);
  }

  assert.deepEqual(subjectsOf('firing'), ['service/mute', 'service/shop']);
  const problems = await cluster.ctl(['problems']);
  assert.equal(problems.code, 1);
  assert.match(problems.stdout, /service\/shop: route_fails/);
  assert.doesNotMatch(problems.stdout, /route_errors|blog/);
  assert.match((await cluster.ctl(['why', 'shop'])).stdout, /requests for shop\.example\/ keep failing/);
  assert.match((await cluster.ctl(['status'])).stdout, /^shop .*route_fails/m);
  await deploy(shop);

  for (const agent of cluster.agents) {
    await agent.program.stop();
    agent.start();
  }
  await deploy(appOf('shop', 'response.end()'));
  await eventually(cluster, 'the end, without a visitor', () => subjectsOf('resolved').includes('service/shop'));
  assert.match((await cluster.ctl(['problems'])).stdout, /service\/mute: route_fails/);
});
