// The simulation has the deployments themselves: e2e/sim/stacks.integration.test.ts.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { clusterPrefix, keyOf, prefixOf } from '#model/core/keys.ts';
import { stackHistory } from '#ops/stacks/history.ts';
import { readStackState } from '#ops/stacks/record.ts';
import { readRecord } from '#ops/store/read.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import { imagesAfter } from '#plan/stacks/deployments.ts';
import { historyOf } from '#plan/stacks/testing/history.ts';
import { silentLog } from '#platform/silent-log.ts';
import { openMirror } from '#store/mirror.ts';
import { Deployments } from './deployments.ts';
// From a cluster of release 2.0.0, after two deployments of files, `domain add`, `stack set-env` and `scale`.
import oldRecords from './format-3.json' with { type: 'json' };

/** Starts a leading controller. */
function startController(t: TestContext) {
  const context = opContext();
  const ports = { ...context, log: silentLog };
  const mirror = openMirror(context.store, [clusterPrefix('demo')], ports);
  const lead = { term: {}, fence: { key: 'absent', modRevision: 0 }, entries: () => [] };
  const election = { leads: true };
  const deployments = new Deployments({
    ...ports,
    mirror,
    lead: () => (election.leads ? lead : undefined),
    contextOf: (_person, signal) => ({ ...context, signal }),
  });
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
