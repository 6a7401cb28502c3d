import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { RequestHistory } from './request-history.ts';

const request = { target: 'web', route: '', isError: false, headMs: 1, path: '/', instanceId: undefined };

test('the first requests after an idle hour count, but those that have waited for an hour do not', async () => {
  const clock = new SimulatedClock();
  const history = new RequestHistory(clock);
  await clock.advance(3_600_000);
  history.note(request, () => 'shop');
  assert.partialDeepStrictEqual(history.take(), [{ service: 'web', sums: { requests: 1 } }]);

  history.note(request, () => 'shop');
  await clock.advance(3_600_000);
  history.note(request, () => 'shop');
  assert.deepEqual(history.take(), []);
});
