import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ctl } from '#cli/testing/context.ts';
import { cluster } from '#cli/testing/people.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';

test('db shell passes on a database that no service has asked for, unless the server has no named ones', async () => {
  const context = await cluster();
  await ctl(context, 'db', 'create', 'postgres:17', 'old');
  await assert.rejects(ctl(context, 'db', 'shell', 'old', '-d', 'app_shop'), /instance/);
  await ctl(context, 'db', 'create', 'redis:8', 'cache');
  await assert.rejects(ctl(context, 'db', 'shell', 'cache', '-d', 'app_shop'), /has no database app_shop/);
});

test('db shell refuses to choose between two primaries', async () => {
  const context = await cluster();
  for (const at of [1, 2, 3]) await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  await ctl(context, 'db', 'create', 'postgres:17', 'main', '--replicas', '3');
  for (const slot of [1, 2]) {
    const ids = { service: 'main', instance_id: `main-${slot}`, node_id: `n${slot}`, slot };
    const record = { ...ids, ip: `10.0.0.${slot}`, port: 20_000, state: 'ready', subset: 'primary' };
    await putAs(context, keyOf('demo', 'instance', 'main', ids.instance_id), record);
  }
  await assert.rejects(ctl(context, 'db', 'shell', 'main'), /two members of main report/);
});

test('without --wait, a new server is not listed as a single point of failure', async () => {
  const context = await cluster();
  for (const at of [1, 2, 3]) await putAs(context, keyOf('demo', 'node', `n${at}`), { node_id: `n${at}`, ip: `10.0.0.${at}` });
  assert.equal(await ctl(context, 'db', 'create', 'postgres:17', 'main', '--replicas', '3'), 0);
  assert.doesNotMatch(context.printed.out, /majority/);
});
