// The past of a cluster with two controllers, through the API and with direct access.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Cluster, direct, startCluster } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { apply, nodesActive, nodesOf } from '#e2e/scenarios/support.ts';
import { clusterPrefix } from '#model/core/keys.ts';
import type { ListedEvent, PastProblem } from '#plan/explain/past-events.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'past', nodes: 1, controllers: 2, firstHost: 156, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
});
after(() => cluster?.stop());

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

const past = async <T>(...args: string[]): Promise<T[]> =>
  JSON.parse(await ctl(...args, '--since', '1h', '-o', 'json')) as T[];

test('each controller knows a crash, its author and its problem after it was killed, and the store has forgotten them', async () => {
  const command = ['sh', '-c', 'echo the cart is broken; kill -SEGV $$'];
  await apply(cluster, { name: 'web', protocol: 'http', ports: { http: 8080 }, run: { driver: 'process', command } });
  const problem = async () => (await past<PastProblem>('problems')).find(({ subject }) => subject === 'service/web');
  await waitFor('the problem', problem);
  await waitFor('the crash', async () => (await past<ListedEvent>('events')).some(({ mark }) => mark === 'crash'));
  await ctl('delete', 'service', 'web');
  await waitFor('the end of the problem', async () => (await problem())?.ended_at);
  await cluster.etcdctl(['del', '--prefix', `${clusterPrefix(cluster.clusterId)}reports/node-1/events/`]);
  assert.doesNotMatch(await ctl('events'), /crashed/);
  for (const controller of cluster.controllers) await controller.kill();
  for (const controller of cluster.controllers) {
    controller.start();
    await waitFor('a response', async () => (await cluster.ctl(['events', '--since', '1h', ...direct])).code === 0);
    for (const flags of [[], direct]) {
      const events = await ctl('events', '--for', 'web', '--since', '1h', '--notable', ...flags);
      assert.match(events, /crashed .*code 139 \(SIGSEGV\).*the cart is broken/);
      assert.match(events, /created by \S+/);
      assert.match(await ctl('problems', '--since', '1h', ...flags), /critical, \S+ to .*\n {2}service\/web: /);
    }
    await controller.kill();
  }
});
