// The heartbeat of docs/guides/alerts.md, from the command to the monitor.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { startCluster } from '#testing/cluster.ts';
import { eventually } from '#e2e/scenarios/support.ts';

test('one command starts a heartbeat, and refuses a URL that the monitor does not know', async (t) => {
  const methods: string[] = [];
  const monitor = createServer(({ method = '', url }, response) => {
    if (url === '/ping') methods.push(method);
    response.writeHead(url === '/ping' ? 200 : 404).end();
  }).listen(0, '127.0.0.1');
  await once(monitor, 'listening');
  t.after(() => monitor.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(monitor.address() as AddressInfo).port}`;
  const cluster = await startCluster({ name: 'heartbeat', nodes: 0, caddy: false });
  t.after(() => cluster.stop());
  await eventually(cluster, 'a master key', async () => (await cluster.ctl(['problems'])).stdout === 'no problems\n');
  const add = ['cluster', 'alert', 'add', 'monitor', '--format', 'heartbeat', '--delay', '1s'];

  const mistyped = await cluster.ctl(add, `${origin}/pnig\n`);
  assert.match(mistyped.stderr, /nothing was saved: it answered 404/);
  assert.doesNotMatch((await cluster.ctl(['cluster', 'alert', 'list'])).stdout, /monitor/);

  assert.equal((await cluster.ctl(add, `${origin}/ping\n`)).code, 0);
  await eventually(cluster, 'two heartbeats after the test', () => methods.length >= 3);
  assert.deepEqual(new Set(methods), new Set(['GET']));
});
