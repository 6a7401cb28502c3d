// An attacker with root on node-2 writes as much as the embedded store accepts; then the store is almost full. node-1
// is honest.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { key, readRecord, readStore, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { instances, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import type { Store } from '#platform/ports.ts';
import { openEtcd } from '#store/etcd/client.ts';

const mib = 1_048_576;

let cluster: InstalledCluster;
let asNode: Store;

const serviceOnFirst = (name: string) =>
  serviceOf(name, { placement: { constraints: ['zone==a'] } }, { image: busyboxImage });

before(async () => {
  cluster = await installCluster({
    name: 'full-store',
    machines: [{ labels: 'zone=a' }, {}],
    storeFlags: '--quota 128MiB',
  });
  const stolen = (pattern: string) =>
    cluster.machine(2).must(`cat $(find /var/lib/photoncloud* -path '*/identity/${pattern}')`);
  const identity = { ca: await stolen('bundle.pem'), cert: await stolen('*/cert.pem'), key: await stolen('*/key.pem') };
  asNode = openEtcd({ endpoints: cluster.endpoints, identity: () => identity });
  await cluster.admin.apply([serviceOnFirst('web')]);
  await readyInstances(cluster, 'web', 1);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await asNode?.close();
  await cluster?.stop();
});

/** Writes ever smaller values until the store refuses even small ones. */
async function fill(store: Store, pathOf: (at: number) => string): Promise<void> {
  let at = 0;
  for (const size of [1_400_000, 100_000, 5000, 100]) {
    const write = async (): Promise<void> => {
      for (;;) await store.transact([], [{ type: 'put', key: key(cluster, pathOf(at++)), value: 'x'.repeat(size) }]);
    };
    await assert.rejects(write(), { code: 'store_full' });
  }
}

/** The agent of node-1 starts without its lease, so it needs a new one and must write its liveness again. */
async function restartHonestAgent(): Promise<void> {
  const running = (await instances(cluster, 'web')).map(({ instance_id: id }) => id);
  const previous = await readRecord(cluster, 'reports/node-1/node');
  await cluster.first.must('systemctl stop photoncloud-agent');
  await revokeLease(cluster, 'liveness/node-1');
  await cluster.first.must('systemctl start photoncloud-agent');
  await waitFor('the liveness of node-1', () => readRecord(cluster, 'liveness/node-1'));
  await waitFor(
    'a new report',
    async () => (await readRecord(cluster, 'reports/node-1/node'))?.['last_heartbeat'] !== previous?.['last_heartbeat'],
  );
  assert.deepEqual(
    (await readyInstances(cluster, 'web', 1)).map(({ instance_id: id }) => id),
    running,
  );
}

const doctor = async (): Promise<string> => (await cluster.admin.ctl(['doctor', 'store'])).stdout;

async function storeBytes(): Promise<number> {
  const [member] = JSON.parse((await cluster.admin.ctl(['cluster', 'store', 'status', '-o', 'json'])).stdout) as {
    bytes: number;
  }[];
  return member?.bytes ?? assert.fail();
}

test('a node that writes without end fills only its share: instances start, and a restarted agent keeps its node', async () => {
  await cluster.machine(2).must('systemctl stop photoncloud-agent');
  await fill(asNode, (at) => `reports/node-2/junk/${at}`);
  for (const path of ['reports/node-2/node', 'reports/node-2/joboutput/a/b/0', 'liveness/node-2'])
    await fill(asNode, () => path);
  assert.ok((await storeBytes()) < 16 * mib);
  await cluster.admin.apply([serviceOnFirst('shop')]);
  await readyInstances(cluster, 'shop', 1);
  await restartHonestAgent();
});

test('doctor names the node, even after a restart of the store; deleting the node frees its space', async () => {
  await cluster.first.must('systemctl restart photoncloud-chainfire');
  const found = await waitFor(
    'the store',
    async () => /^WARN {2}store_space .*\n.*node delete node-2.*/m.exec(await doctor())?.[0],
  );
  assert.match(found, worded(/node node-2 uses/));
  const bytes = await storeBytes();
  for (const command of [
    'node delete node-2 --force',
    'store credentials --role admin',
    'store compact',
    'store defrag',
  ])
    assert.equal((await cluster.admin.ctl(command.split(' '))).code, 0, command);
  for (const path of ['reports/node-2/', 'liveness/node-2'])
    assert.equal((await readStore(cluster, path)).records.size, 0);
  assert.ok((await storeBytes()) < Math.min(bytes / 2, mib));
  assert.match(await doctor(), /^PASS {2}store_space /m);
});

test('an almost full store refuses deployers, and ends no liveness', async (t) => {
  const deployer = await cluster.addUser('deployer');
  const { ca, cert, key: privateKey } = cluster.admin.identity;
  const store = openEtcd({
    endpoints: cluster.endpoints,
    identity: () => ({ ca: String(ca), cert: String(cert), key: String(privateKey) }),
  });
  t.after(() => store.close());
  while ((await storeBytes()) <= 96 * mib)
    for (let at = 0; at < 5; at++)
      await store.transact([], [{ type: 'put', key: key(cluster, 'junk'), value: 'x'.repeat(1_400_000) }]);
  assert.match(
    (await deployer.tryApply([serviceOnFirst('late')])).stderr,
    /the rest is reserved for controllers and operators/,
  );
  assert.match(await doctor(), /^FAIL {2}store_space /m);
  await restartHonestAgent();
});
