// The simulation has the deployments themselves: e2e/sim/stacks.integration.test.ts.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Service, Stack } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, prefixOf } from '#model/core/keys.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { stackHistory } from '#ops/stacks/history.ts';
import { readStackState } from '#ops/stacks/record.ts';
import { readRecord } from '#ops/store/read.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { servicesIn, textsOf } from '#plan/stacks/deployment-records.ts';
import { imagesAfter } from '#plan/stacks/deployments.ts';
import { historyOf } from '#plan/stacks/testing/history.ts';
import { serviceOf } from '#plan/stacks/testing/plans.ts';
import { silentLog } from '#platform/silent-log.ts';
import { openMirror } from '#store/mirror.ts';
import { Deployments, type DeploymentsOptions } from './deployments.ts';
// From a cluster of release 2.0.0, after two deployments of files, `domain add`, `stack set-env` and `scale`.
import oldRecords from './format-3.json' with { type: 'json' };

/** Starts a leading controller. */
function startController(t: TestContext, context = opContext()) {
  const ports = { ...context, log: silentLog };
  const mirror = openMirror(context.store, [clusterPrefix('demo')], ports);
  const lead = { term: {}, fence: { key: 'absent', modRevision: 0 }, entries: () => [] };
  const election = { leads: true };
  // A leader that repeats a step without a pause would never let the test end.
  let steps = 0;
  const contextOf: DeploymentsOptions['contextOf'] = (_principal, signal) =>
    ++steps > 50 ? assert.fail('too many steps') : { ...context, signal };
  const deployments = new Deployments({ ...ports, mirror, lead: () => (election.leads ? lead : undefined), contextOf });
  t.after(() => deployments.close().then(() => mirror.close()));
  return { context, election };
}

test('a deployment that is stored while the lead is in doubt for a moment is carried out', async (t) => {
  const { context, election } = startController(t);
  await context.clock.advance(1100);

  election.leads = false;
  const [deployment] = historyOf({ version: '0'.repeat(16), status: null });
  await putAs(context, keyOf('demo', 'deployment', 'shop', '1'), deployment);
  await context.clock.advance(1);
  election.leads = true;

  // It has no stack, so its first step is its last.
  await context.clock.advance(1000);
  assert.equal((await readRecord(context, 'deployment-status', ['shop', '1']))?.state, 'cancelled');
});

test('a stack of 2.0.0 is converted only when the upgrade is finished, and no service is written', async (t) => {
  const { context } = startController(t);
  const setFormat = async (format?: number): Promise<void> => {
    const cluster = { cluster_id: 'demo', environment: 'prod', created_at: '2026-12-01T00:00:00Z', uid: 'uid00000' };
    await putAs(context, keyOf('demo', 'cluster'), { ...cluster, format });
    await context.clock.advance(2000);
  };
  const listServices = async () => (await context.store.list(prefixOf('demo', 'service'))).kvs;
  await setFormat(3);
  for (const [key, record] of Object.entries(oldRecords)) await putAs(context, clusterPrefix('demo') + key, record);
  await context.clock.advance(2000);
  // A record of the cluster without a format has the older one too.
  await setFormat();

  const services = await listServices();
  const listed = await stackHistory(context, { stack: 'shop' });
  assert.deepEqual(await readRecord(context, 'stack', ['shop']), oldRecords['stacks/shop']);
  assert.equal(await readRecord(context, 'deployment', ['shop', '4']), undefined);
  assert.deepEqual(
    listed.map(({ duration_s, is_current, number, summary }) => [number, summary, duration_s, is_current]),
    [4, 3, 2, 1].map((number) => [number, 'applied', undefined, number === 4]),
  );

  await setFormat(4);
  const { lineage, record } = await readStackState(context, 'shop');
  const { deployments: _listed, ...settings } = oldRecords['stacks/shop'];
  const { 'stacks/shop': _stack, ...running } = oldRecords;
  assert.deepEqual(record, { ...settings, deployment: 4 });
  assert.deepEqual(await stackHistory(context, { stack: 'shop' }), listed);
  assert.deepEqual([...servicesIn(lineage[0]?.services).values()], Object.values(running));
  assert.match(imagesAfter(lineage, 1).get('shop-web') ?? '', /^example\/web:1@sha256:09eb/);
  assert.deepEqual(await listServices(), services);
});

/** Starts a leader on a store that has these records of the stack `shop`. */
async function lead(t: TestContext, record: Stack, history: readonly KeptDeployment[], services: Service[] = []) {
  const context = opContext();
  await putAs(context, keyOf('demo', 'stack', 'shop'), record);
  for (const service of services) await putAs(context, keyOf('demo', 'service', service.name), service);
  for (const { status, ...deployment } of history) {
    await putAs(context, keyOf('demo', 'deployment', 'shop', String(deployment.number)), deployment);
    if (status) await putAs(context, keyOf('demo', 'deployment-status', 'shop', String(status.number)), status);
  }

  startController(t, context);
  await context.clock.advance(1100);
  return context;
}

/** Returns a service of 300 kB for each letter. */
function largeServices(letters: string): Service[] {
  const env = Object.fromEntries(Array.from({ length: 10 }, (_, index) => [`PART_${index}`, 'x'.repeat(30_000)]));
  return letters.split('').map((letter) => serviceOf(`shop-${letter}`, { run: { image: 'web:1', env } }));
}

test('a deployment whose status would not fit into a record fails, and changes nothing', async (t) => {
  const large = largeServices('abcde');
  const history = historyOf({ version: '0'.repeat(16), status: null, dropped: large.map(({ name }) => name) });

  const context = await lead(t, { stack: 'shop', deployment: 1 }, history, large);
  const status = await readRecord(context, 'deployment-status', ['shop', '1']);
  assert.equal(status?.state, 'failed');
  assert.match(status.failure?.message ?? '', /could not save its status: .*too large/);
});

test('the status of a deleted deployment is deleted even while another deployment is under way', async (t) => {
  const version = '0'.repeat(16);
  const web = serviceOf('shop-web');
  const history = historyOf(
    { version },
    { version, services: textsOf([web]), status: { state: 'verifying', services: [web.name] } },
  );
  const context = await lead(t, { stack: 'shop', deployment: 2 }, history, [web]);

  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'deployment', 'shop', '1') }]);
  await context.clock.advance(1000);
  assert.equal((await readRecord(context, 'deployment-status', ['shop', '2']))?.state, 'verifying');
  assert.equal(await readRecord(context, 'deployment-status', ['shop', '1']), undefined);
});

test('small deployments with large statuses get their steps more slowly, and still get them', async (t) => {
  const large = largeServices('abcd');
  const context = await lead(t, { stack: 'shop' }, [], large);
  const fields = { version: '0'.repeat(16), status: null, services: textsOf([serviceOf('shop-web')]) };
  const small = { ...fields, changed: ['shop-web'], dropped: large.map(({ name }) => name) };
  for (const deployment of historyOf(...Array.from({ length: 8 }, () => small)).toReversed()) {
    await putAs(context, keyOf('demo', 'stack', 'shop'), { stack: 'shop', deployment: deployment.number });
    await putAs(context, keyOf('demo', 'deployment', 'shop', String(deployment.number)), deployment);
    await context.clock.advance(1000);
  }

  const lastState = async () => (await readRecord(context, 'deployment-status', ['shop', '8']))?.state;
  assert.equal(await lastState(), undefined);
  await context.clock.advance(180_000);
  assert.equal(await lastState(), 'verifying');
});
