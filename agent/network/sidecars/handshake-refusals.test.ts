import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { SidecarAdmin, Signer } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import { RefusalReports } from './handshake-refusals.ts';
import { withBed } from '#agent/testing/testbed.ts';

const refusal: Refusal = { service: 'web', peer: 'spiffe://photoncloud/demo/service/old', reason: 'revoked', count: 2 };

test('refused handshakes are reported every few minutes; a failed report is repeated with the next one', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    await bed.assign('web-0');
    bed.run();
    await bed.untilState('web-0', 'ready');
    const reported = (): Refusal[] => bed.authority.reported.splice(0);
    bed.host.refusals.push(refusal, { ...refusal });
    await bed.clock.advance(140_000);
    assert.deepEqual(reported(), []);
    await bed.clock.advance(80_000);
    assert.deepEqual(reported(), [{ ...refusal, count: 4 }]);

    bed.host.gate.plan('signer.reportRefusals', { kind: 'fail' }, 1);
    bed.host.refusals.push(refusal);
    await bed.clock.advance(220_000);
    assert.deepEqual(reported(), []);
    bed.host.refusals.push(refusal);
    await bed.clock.advance(220_000);
    assert.deepEqual(reported(), [{ ...refusal, count: 4 }]);

    const asked = bed.host.gate.counts.get('signer.reportRefusals');
    await bed.clock.advance(3_600_000);
    assert.equal(bed.host.gate.counts.get('signer.reportRefusals'), asked);
  }));

test('continuous refusals are reported less and less often but completely, a new kind at once', async () => {
  const clock = new SimulatedClock();
  const reported: Refusal[] = [];
  const knocks: Refusal[] = [];
  const signer: Partial<Signer> = { reportRefusals: (rows) => Promise.resolve(void reported.push(...rows)) };
  const sidecar: Partial<SidecarAdmin> = { takeRefusals: () => Promise.resolve(knocks.splice(0)) };
  const reports = new RefusalReports({
    clock,
    random: seededRandom(1),
    log: silentLog,
    signer: signer as Signer,
    sidecars: () => Promise.resolve([sidecar as SidecarAdmin]),
  });
  reports.start();
  const hours = 48;
  for (let n = 0; n < hours * 6; n++) {
    knocks.push({ ...refusal, count: 1 });
    await clock.advance(600_000);
  }
  assert.ok(reported.length >= 8 && reported.length <= 12, String(reported.length));
  assert.ok(reported.reduce((all, { count }) => all + count, 0) > hours * 2);
  reported.length = 0;
  knocks.push({ ...refusal, reason: 'expired' });
  await clock.advance(220_000);
  reports.close();
  assert.deepEqual(
    reported.map(({ reason }) => reason),
    ['expired'],
  );
});
