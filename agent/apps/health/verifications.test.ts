// Tests the verify probe of the real agent on a simulated machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Bed, cluster, withBed } from '#agent/testing/testbed.ts';
import type { Assignment } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { afterVerify, isAwaitingVerify, type VerifyProbe } from '#plan/apps/health/verify.ts';
import { assignment, unit } from '#plan/loops/node/testing/fixtures.ts';

const request = { path: '/shop', headers: { host: 'shop.example' } };
const gate: VerifyProbe = { ...request, ready_after: 'pass', fails_after_s: 30 };

async function startFailing(bed: Bed, verify: VerifyProbe | undefined) {
  await bed.cluster('node-1');
  bed.host.page = () => 500;
  const run = bed.run();
  await bed.assign('web-0', { health: { type: 'tcp' }, ...(verify && { verify }) });
  return run;
}

async function setProbe(bed: Bed, verify: VerifyProbe | undefined): Promise<void> {
  const key = keyOf(cluster, 'assignment', 'node-1', 'web', 'web-0');
  await bed.put(key, { ...(await bed.read<Assignment>(key)), verify });
}

async function stateAfter(bed: Bed, seconds: number): Promise<unknown[]> {
  await bed.clock.advance(1000 * seconds);
  const { reason_code: code, state, verify } = (await bed.instance('web-0')) ?? {};
  return [state, code, verify];
}

test('an app that responds with 500 fails after its start period, and is ready when it recovers', () =>
  withBed(async (bed) => {
    await startFailing(bed, gate);
    assert.deepEqual(await stateAfter(bed, 25), ['starting', 'verify_pending', 'failing']);
    assert.deepEqual(await stateAfter(bed, 15), ['unhealthy', 'verify_failed', 'failed']);
    assert.match((await bed.instance('web-0'))?.reason ?? '', /shop\.example after 30 s: GET \/shop answered 500/);

    bed.host.page = () => 404;
    assert.deepEqual(await stateAfter(bed, 5), ['ready', undefined, 'passed']);
  }));

test('a pass is final, even after a restart of the agent and a failed health check', () =>
  withBed(async (bed) => {
    const run = await startFailing(bed, gate);
    bed.host.page = () => 200;
    await bed.untilState('web-0', 'ready');

    bed.host.page = () => 500;
    run.life.end();
    bed.run();
    bed.host.unhealthy.add('web-0');
    await bed.untilState('web-0', 'unhealthy');
    bed.host.unhealthy.clear();
    assert.deepEqual(await stateAfter(bed, 60), ['ready', undefined, 'passed']);
  }));

test('failures count only from when the controller says so', () =>
  withBed(async (bed) => {
    await startFailing(bed, { ...request, ready_after: 'pass' });
    assert.deepEqual(await stateAfter(bed, 60), ['starting', 'verify_pending', 'failing']);
    await setProbe(bed, gate);
    assert.deepEqual(await stateAfter(bed, 25), ['starting', 'verify_pending', 'failing']);
    assert.deepEqual(await stateAfter(bed, 10), ['unhealthy', 'verify_failed', 'failed']);
    await setProbe(bed, { ...request, ready_after: 'result', fails_after_s: 0 });
    assert.deepEqual(await stateAfter(bed, 5), ['ready', undefined, 'failed']);
  }));

test('an old instance reports its failure while it is asked, and stays ready', () =>
  withBed(async (bed) => {
    await startFailing(bed, undefined);
    await bed.untilState('web-0', 'ready');
    await setProbe(bed, { ...request, fails_after_s: 5 });
    assert.deepEqual(await stateAfter(bed, 10), ['ready', undefined, 'failed']);
    await setProbe(bed, undefined);
    assert.deepEqual(await stateAfter(bed, 5), ['ready', undefined, undefined]);
  }));

test('the start period begins with a response or a timeout, but not with a closed port', () => {
  const refused = { ok: false, reason: 'connection refused' };
  assert.equal(afterVerify({}, refused, gate, 7).failingSinceMs, undefined);
  assert.equal(afterVerify({}, { ...refused, timeoutMs: 1 }, gate, 7).failingSinceMs, 7);
  assert.equal(afterVerify({}, refused, { ...gate, ready_after: 'result' }, 7).failingSinceMs, 7);
});

test('the health check of an image decides instead of the probe', () => {
  const waits = (container: ReturnType<typeof unit>): boolean =>
    isAwaitingVerify(
      { assignment: assignment('a', { verify: gate }), unit: { known: true, value: container } },
      {},
      { state: 'starting' },
    );
  assert.deepEqual([unit('a'), unit('a', { health: { state: 'healthy', failures: 0 } })].map(waits), [true, false]);
});
