// The simulation has the deployments themselves: e2e/sim/stacks.integration.test.ts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterPrefix, keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { historyOf } from '#plan/stacks/testing/history.ts';
import { silentLog } from '#platform/silent-log.ts';
import { openMirror } from '#store/mirror.ts';
import { Deployments } from './deployments.ts';

test('a deployment that is stored while the lead is in doubt for a moment is carried out', async (t) => {
  const context = opContext();
  const ports = { ...context, log: silentLog };
  const mirror = openMirror(context.store, [clusterPrefix('demo')], ports);
  const lead = { term: {}, fence: { key: 'absent', modRevision: 0 }, entries: () => [] };
  let leads = true;
  const deployments = new Deployments({
    ...ports,
    mirror,
    lead: () => (leads ? lead : undefined),
    contextOf: (_person, signal) => ({ ...context, signal }),
  });
  t.after(() => deployments.close().then(() => mirror.close()));
  await context.clock.advance(1100);

  leads = false;
  const [deployment] = historyOf({ version: '0'.repeat(16), status: null });
  await putAs(context, keyOf('demo', 'deployment', 'shop', '1'), deployment);
  await context.clock.advance(1);
  leads = true;

  // It has no stack, so its first step is its last.
  await context.clock.advance(1000);
  assert.equal((await readRecord(context, 'deployment-status', ['shop', '1']))?.state, 'cancelled');
});
