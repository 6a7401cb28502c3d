// An operator switches a running cluster to deny by default: the calls that nodes have seen continue, all others are
// refused.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { SeenCalls } from '#model/core/generated.ts';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import {
  apply,
  call,
  eventually,
  nodesActive,
  nodesOf,
  readStore,
  readyInstances,
  serviceOf,
} from '#e2e/scenarios/support.ts';

const app = `require('node:http').createServer((req, res) => res.end('ok')).listen(process.env.PORT, process.env.HOST ?? '127.0.0.1')`;

let cluster: Cluster;

before(async () => {
  const options = { nodes: 2, firstHost: 221, caddy: false };
  cluster = await startCluster({ name: 'access', environment: 'prod', ...options });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const run = { driver: 'process', command: [process.execPath, '-e', app], stop_timeout_s: 1 };
  const at = (zone: string) => ({ run, placement: { constraints: [`zone==${zone}`] } });
  await apply(cluster, serviceOf('front', at('a')), serviceOf('other', at('a')), serviceOf('back', at('b')));
  for (const name of ['front', 'other', 'back']) await readyInstances(cluster, name, 1);
});

after(() => cluster?.stop());

/** The status of a call to back. */
async function callBack(source: string): Promise<number> {
  const { records } = await readStore(cluster, `assignments/node-1/${source}/`);
  const [assignment] = [...records.values()].map(
    (text) => JSON.parse(text) as { app: { addr: string }; mesh: { control: number } },
  );
  assert.ok(assignment);
  const { status } = await call({ host: assignment.app.addr, port: assignment.mesh.control }, 'back').catch(() => ({
    status: 0,
  }));
  return status;
}

async function seenCalls(): Promise<string[]> {
  const { records } = await readStore(cluster, 'reports/');
  const reports = [...records]
    .filter(([path]) => path.endsWith('/calls'))
    .map(([, text]) => JSON.parse(text) as SeenCalls);
  return reports.flatMap(({ node_id: node, calls }) =>
    calls.map(({ source, target }) => `${source} → ${target} on ${node}`),
  );
}

test('with the suggested policies, mesh_access: deny refuses only calls that were not seen', async () => {
  await eventually(cluster, 'a call of front', async () => (await callBack('front')) === 200);
  await eventually(cluster, 'the report of the call', async () => (await seenCalls()).length > 0);
  assert.deepEqual(await seenCalls(), ['front → back on node-2']);

  const suggested = await cluster.ctl(['network', 'policy', 'suggest']);
  assert.match(suggested.stdout, /^# seen by node-2\nkind: MTLSPolicy\npolicy_id: front-to-back\n/, suggested.stderr);
  assert.match(suggested.stderr, /not reported them for a whole day: node-1 \(front, other\), node-2 \(back\)/);
  const applied = await cluster.ctl(['apply', '-f', '-'], suggested.stdout);
  assert.equal(applied.code, 0, applied.stderr);

  await apply(cluster, {
    kind: 'ClusterMeta',
    cluster_id: cluster.clusterId,
    environment: 'prod',
    mesh_access: 'deny',
  });
  await eventually(cluster, 'calls of other to be refused', async () => (await callBack('other')) === 403);
  assert.equal(await callBack('front'), 200);
  const why = await cluster.ctl(['network', 'policy', 'explain', 'other', 'back']);
  assert.match(why.stdout, /access {4}denied by mesh_access deny of the cluster/);
});
