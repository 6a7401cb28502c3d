// Three machines lose one at a time, while clients write: by its power, by a drain, and without a store.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { openShop, operatorOn, type Shop } from './availability.ts';
import { onAll } from './machine.ts';

let shop: Shop;

before(async () => {
  shop = await openShop('availability');
});
afterEach((t) => shop?.cluster.explainFailure(t));
after(() => shop?.stop());

for (const fault of ['loses its power', 'is drained'] as const)
  test(`each machine in turn ${fault}: writes continue, none is lost, and redundancy returns`, () => shop.surviveOnEach(fault));

test('if the primary loses its power while the store is down, writes continue', async () => {
  const { cluster, writer } = shop;
  const { assertNoWriteIsLost, redundant } = operatorOn(cluster.first);
  const node = await redundant();
  const lost = cluster.machines.find(({ name }) => name === node) ?? assert.fail();
  await onAll(cluster.machines.slice(1), (machine) => machine.must('systemctl stop photoncloud-etcd'));
  const [list, doctor] = await Promise.all(
    ['control-plane list', 'doctor store'].map((line) => cluster.first.run(`photoncloud-ctl ${line}`)),
  );
  assert.match(list?.stderr ?? '', /no quorum: \S+ waits for the others, \S+ does not answer, \S+ does not answer/);
  assert.equal(doctor?.code, 1, doctor?.stdout);
  await cluster.first.must('systemctl stop photoncloud-etcd');
  await writer.writesAgain();
  await lost.cutPower();
  await writer.writesAgain();
  await lost.boot();
  await onAll(cluster.machines, (machine) => machine.must('systemctl start --no-block photoncloud-etcd'));
  assert.notEqual(await redundant(), node);
  await assertNoWriteIsLost(writer);
});
