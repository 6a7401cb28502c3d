// etcd has no shares: an attacker with the certificate of node-2 writes as fast as it can, and the controller must stop
// it.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type AgentHandle, type Cluster, startCluster } from '#testing/cluster.ts';
import { key } from '#testing/records.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { apply, eventually, nodesActive, nodesOf } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import type { Node } from '#model/core/generated.ts';
import type { Store } from '#platform/ports.ts';
import { runSecure, secureStore, storeAsOperator } from '#e2e/scenarios/security/securing.ts';
import { denied, storeAs } from '#e2e/scenarios/security/stolen.ts';

const large = 'x'.repeat(1_400_000);

let cluster: Cluster;
let lost: AgentHandle;
let asNode: Store;
let asOperator: Store;

before(async () => {
  cluster = await startCluster({ name: 'suspension', environment: 'prod', nodes: 2, firstHost: 161, caddy: false });
  lost = first(cluster.agents.slice(1));
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await secureStore(cluster);
  asNode = storeAs(cluster, lost);
  asOperator = storeAsOperator(cluster);
});

after(async () => {
  await Promise.all([asNode, asOperator].map((store) => store?.close()));
  await cluster?.stop();
});

const put = (path: string, value = large) => asNode.transact([], [{ type: 'put', key: key(cluster, path), value }]);
const keysBelow = async (path: string): Promise<number> =>
  (await asOperator.list(key(cluster, path), { keysOnly: true })).kvs.length;
const hasNoKeys = async (): Promise<boolean> =>
  (await keysBelow('reports/node-2/')) + (await keysBelow('liveness/node-2')) === 0;
const printed = async (...args: string[]): Promise<string> => (await cluster.ctl(args)).stdout;

async function isSuspended(node: string): Promise<boolean> {
  const { kv } = await asOperator.get(key(cluster, `nodes/${node}`));
  return (JSON.parse(kv?.value ?? '') as Node).conditions?.some(({ type }) => type === 'suspended') ?? false;
}

/** Writes with four requests at a time. Fails unless all end for a lack of permission, and so before etcd is full. */
async function flood(pathOf: (at: number) => string): Promise<void> {
  let at = 0;
  const write = async (): Promise<void> => {
    for (;;)
      await put(pathOf(at++)).catch((thrown: { code: string }) =>
        thrown.code === 'store_timeout' ? undefined : Promise.reject(thrown),
      );
  };
  await Promise.all(Array.from({ length: 4 }, () => denied(write())));
  await eventually(cluster, 'the condition', () => isSuspended('node-2'));
  await eventually(cluster, 'the keys to be deleted', hasNoKeys);
}

async function resume(): Promise<void> {
  assert.equal((await cluster.ctl(['node', 'resume', 'node-2'])).code, 0);
  await eventually(cluster, 'the agent to report again', async () => (await keysBelow('reports/node-2/node')) === 1);
}

test('a node that overwrites a key without end loses its permission before etcd is full, and the operator learns why', async () => {
  await flood(() => 'reports/node-2/node');
  await denied(put('liveness/node-2', '{}'));
  assert.equal(await isSuspended('node-1'), false);
  assert.equal(await keysBelow('liveness/node-1'), 1);
  assert.match(await printed('why', 'node/node-2'), /node-2: suspended.*\n +do: .*photoncloud-ctl node resume node-2/);
  const doctor = await printed('doctor', 'store');
  assert.match(doctor, /^FAIL {2}store_space +node node-2: /m);
  assert.match(doctor, worded(/wrote more than its share/));
  assert.match(await printed('user', 'audit', 'list'), /node_suspended +node\/node-2/);
  await eventually(cluster, 'the event', async () => (await keysBelow('events/node/node-2/suspended')) === 1);
});

test('a repair of the permissions keeps a node suspended; node resume lets its agent report again', async () => {
  assert.deepEqual((await runSecure(cluster)).wrong, []);
  await denied(put('reports/node-2/node', '{}'));
  await resume();
  assert.match(await printed('doctor', 'store'), /^PASS {2}store_space /m);
});

test('a node that writes new keys without end is suspended too, and compaction then frees its space', async () => {
  await flood((at) => `reports/node-2/junk/${at}`);
  const asAdmin = ['credentials', '--role', 'admin', '--ca-dir', `${cluster.dir}/ca`];
  for (const args of [asAdmin, ['compact'], ['defrag']]) {
    const { code, stderr } = await cluster.ctl(['cluster', 'store', ...args]);
    assert.equal(code, 0, stderr);
  }
  const { bytes } = first(await cluster.ctlJson<{ bytes: number }[]>(['cluster', 'store', 'status']));
  assert.ok(bytes < large.length, `${bytes} bytes`);
});

test('deleting a node deletes all its keys, also unknown ones', async () => {
  await resume();
  for (const path of ['junk', 'events/x', 'instances/a/b/c']) await put(`reports/node-2/${path}`, 'x');
  assert.equal((await cluster.ctl(['node', 'delete', 'node-2', '--force'])).code, 0);
  await eventually(cluster, 'the keys to be deleted', hasNoKeys);
});
