import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusals } from './refusal-counts.ts';

test('refusals are counted per peer, returned once, and counted together beyond the limit of peers', () => {
  const refusals = new Refusals();
  for (let n = 0; n < 3; n++) refusals.note('web', 'spiffe://photoncloud/demo/service/a', 'revoked');
  refusals.note('web', undefined, 'untrusted_ca', 2);
  assert.deepEqual(refusals.take(), [
    { service: 'web', peer: 'spiffe://photoncloud/demo/service/a', reason: 'revoked', count: 3 },
    { service: 'web', reason: 'untrusted_ca', count: 2 },
  ]);
  assert.equal(refusals.size, 0);
  for (let n = 0; n < 1000; n++) refusals.note('web', `spiffe://photoncloud/other/service/${n}`, 'wrong_cluster');
  const rows = refusals.take();
  assert.equal(rows.length, 101);
  assert.deepEqual(
    rows.find(({ peer }) => peer === undefined),
    { service: 'web', reason: 'wrong_cluster', count: 900 },
  );
});
