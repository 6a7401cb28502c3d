// Three machines lose one at a time, while clients write: by its power, by a drain, by a reboot, and without a store.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { openShop, operatorOn, type Shop } from '#e2e/machines/availability.ts';
import { containerOf } from '#e2e/machines/databases.ts';
import { onAll } from '#e2e/machines/machine.ts';
import { trustSsh } from '#e2e/machines/packages.ts';

let shop: Shop;

before(async () => {
  shop = await openShop('availability');
});
afterEach((t) => shop?.cluster.explainFailure(t));
after(() => shop?.stop());

for (const fault of ['loses its power', 'is drained'] as const)
  test(`each machine in turn ${fault}: writes continue, none is lost, and redundancy returns`, () =>
    shop.surviveOnEach(fault));

for (const fault of ['loses its power while the store is down', 'is rebooted'] as const)
  test(`the primary's machine ${fault}: writes continue, none is lost, and redundancy returns`, async () => {
    const { first, machines } = shop.cluster;
    const node = await operatorOn(first).redundant();
    await shop.survive(fault, machines.find(({ name }) => name === node) ?? assert.fail());
    assert.notEqual(await operatorOn(first).redundant(), node);
  });

test('after the loss of two machines, the third continues with its own copy, by the commands of the guide', async () => {
  const { cluster, writer } = shop;
  const last = cluster.machine(3);
  const { assertNoWriteIsLost, ctl, sql } = operatorOn(last);
  await trustSsh(last, cluster.machines.slice(0, 2));
  const key =
    /AGE-SECRET-KEY-1\w+/.exec(await last.must('photoncloud-ctl cluster recovery-key 2>&1'))?.[0] ?? assert.fail();
  await ctl('cluster', 'backup', '/root/prod.age');
  await writer.writesAgain();
  writer.stop();
  await sql('CREATE TABLE last ()');
  const local = `docker exec ${containerOf('main')} psql -U postgres -d app_shop -c 'TABLE last'`;
  await waitFor('its copy to have every write', () => last.must(local));
  await onAll(cluster.machines.slice(0, 2), (machine) => machine.cutPower());
  const restore = 'photoncloud-ctl install --restore /root/prod.age --machines-are-off';
  const { stderr, stdout } = await last.run(restore, { input: key });
  assert.match(stdout + stderr, /photoncloud-ctl node uninstall; mv /);
  await last.must('photoncloud-ctl node uninstall --yes; mv /etc/photoncloud/etcd.env /etc/photoncloud/etcd.env.old');
  assert.match(await last.must(`${restore} 2>&1`, { input: key }), /may lack the last writes/);
  await assertNoWriteIsLost(writer);
  await sql('INSERT INTO writes VALUES (0)');
});
