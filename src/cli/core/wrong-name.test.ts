// Commands that get a stack for a service, a service for a stack, or either for a kind, in a simulated store.
import assert from 'node:assert/strict';
import { type TestContext as Test, test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';

/** Deploys the stack `shop` with `web` and `worker`. The service `shop-other` belongs to no stack. */
async function start(t: Test) {
  const project = await stackProject(t);
  const { context, deploy } = project;
  await deploy({ 'compose.yaml': 'services: { web: { image: localhost/web }, worker: { image: localhost/worker } }' });
  await putAs(context, keyOf('demo', 'service', 'shop-other'), {
    name: 'shop-other',
    protocol: 'tcp',
    ports: { tcp: 5432 },
    run: { image: 'other:1' },
  });
  const ctl = (line: string, code: number, pattern?: RegExp) => expect(run(context, line.split(' ')), code, pattern);
  return { ...project, ctl };
}

test('a command that needs a service and gets a stack lists the services of that stack', async (t) => {
  const { ctl } = await start(t);
  for (const line of [
    'exec shop web ls',
    'exec --debug stack/shop',
    'cp shop:/etc/hosts .',
    'cp ./hosts shop:/etc',
    'scale shop-web=1 shop=2',
    'domain add shop shop.example',
    'job exec shop ls',
    'job run shop',
    'backup access shop/0',
    'db rotate shop',
    'activity cancel move shop',
    'network port-forward shop',
    'get service shop',
    'describe service/shop',
    'delete service shop',
  ])
    assert.equal(await ctl(line, 1), 'shop is a stack; its services are shop-web, shop-worker. Name one of them', line);
});

test('a command that needs a stack and gets a service names the stack of that service', async (t) => {
  const { ctl } = await start(t);
  for (const command of ['stack status', 'status', 'stack export', 'stack pause', 'stack delete', 'get stack'])
    await ctl(`${command} shop-web`, 1, /^shop-web is a service of the stack shop\..* stack status shop$/);
  await ctl('stack status shop-other', 1, /^shop-other is a service, and belongs to no stack\..* why shop-other$/);

  for (const name of ['shop-web', 'web']) {
    await ctl(`stack stop ${name}`, 1, new RegExp(`Name the stack before the service: shop ${name}$`));
    await ctl(`stack stop shop ${name}`, 0, /^service\/shop-web [^\n]*\n$/);
  }
});

test('a failure with another cause keeps its message', async (t) => {
  const { context, ctl } = await start(t);
  await ctl('scale shap=2', 1, /there is no service\/shap/);
  await ctl('stack stop shop db', 1, /the stack shop has no service db/);
  await ctl('get node shop', 1, /there is no node\/shop/);

  await putAs(context, keyOf('demo', 'stack', 'web'), { stack: 'web' });
  await ctl('exec web ls', 1, /shop-web has no instances/);

  await putAs(context, keyOf('demo', 'stack', 'db'), { stack: 'db' });
  for (const command of ['stack stop', 'rollout restart', 'env list'])
    await ctl(`${command} shop db`, 1, /the stack shop has no service db/);
  await ctl('db allow nosuch shop-web', 1, /nosuch/);
  await ctl('events --for shop-web shop', 1, /too many arguments/);
});

test('a name in the place of a kind gets the command for that service or stack', async (t) => {
  const { ctl } = await start(t);
  for (const [line, form] of Object.entries({
    'get shop': 'stack status shop',
    'get web': 'get service shop-web',
    'describe shop': 'stack status shop',
    'describe shop-web': 'describe service shop-web',
    'edit shop': 'stack edit shop',
    'edit shop-other': 'edit service shop-other',
    'delete shop': 'stack delete shop',
    'delete shop-web': 'delete service shop-web',
  }))
    await ctl(line, 2, new RegExp(`needs a kind of record.*: photoncloud-ctl ${form}$`));

  const unknown = await ctl('delete nonsense', 2, /expected one of .*service.*: photoncloud-ctl explain$/);
  assert.doesNotMatch(unknown, /liveness|run-spec/);
});

test('status and ps take a stack', async (t) => {
  const { context, ctl } = await start(t);
  assert.equal(await ctl('status shop', 0), await ctl('stack status shop', 0));
  await ctl('ps shop', 1, /^shop has no instances\..* why shop$/);

  for (const service of ['shop-web', 'shop-worker', 'shop-other']) {
    const instance = { service, instance_id: `${service}-0-a`, node_id: 'a', ip: '10.0.0.1', port: 20000 };
    await putAs(context, keyOf('demo', 'instance', service, instance.instance_id), instance);
  }
  const stopped = new AbortController();
  const watching = run({ ...context, signal: stopped.signal }, ['ps', 'shop', '--watch']);
  for (let step = 0; step < 100; step++) await context.clock.advance(10);
  stopped.abort();

  const outputs = [await expect(watching, 0), await ctl('ps shop', 0), await ctl('get instances stack/shop', 0)];
  for (const output of outputs) {
    assert.match(output, /shop-web-0-a[^]*shop-worker-0-a/);
    assert.doesNotMatch(output, /shop-other/);
  }
  // A resumed watch reports each record that this list lacks as deleted.
  assert.equal((await context.ops.listRecords({ kind: 'instance', ids: ['shop'] })).length, 2);
});
