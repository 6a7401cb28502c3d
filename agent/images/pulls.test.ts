// e2e/apps/story.ts has the real engine and registry.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import type { NodePolicy, Run, VolumeOrder } from '#model/core/generated.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { Progress } from '#agent/volumes/orders/handler.ts';
import { pullHandler } from './pulls.ts';

function beginPull(t: TestContext, run: Run, policy: NodePolicy = {}) {
  const clock = new SimulatedClock();
  const seen = { hasImage: false, pulls: 0, isDone: false, reports: [] as Progress[] };
  const pullImage = async (): Promise<void> => {
    seen.pulls++;
    if (!seen.hasImage) throw new PhotonError('image_missing', 'the registry answered 404');
  };
  const app = { service: 'shop-web', stack: 'shop', slot: 0, run };
  const order: VolumeOrder = { node_id: 'node-1', order_id: 'pull', owner: 'test', task: 'pull', volumes: [], app };

  pullHandler(clock, policy, { pullImage })
    .run({ order, signal: t.signal, report: (progress) => seen.reports.push(progress) })
    .then(() => (seen.isDone = true))
    .catch(() => undefined);
  return { clock, seen };
}

test('a pull fails at its second attempt, and ends when the image has been pushed', async (t) => {
  const { clock, seen } = beginPull(t, { image: 'app:2' });
  await clock.advance(1000);
  assert.equal(seen.reports.at(-1)?.problem, undefined);

  await clock.advance(5000);
  assert.match(seen.reports.at(-1)?.problem ?? '', /answered 404/);
  assert.equal(seen.isDone, false);

  seen.hasImage = true;
  await clock.advance(10_000);
  assert.equal(seen.isDone, true);
});

test('a node that runs nothing of a deployer does not pull its image', async (t) => {
  const { clock, seen } = beginPull(t, { image: 'app:2', by_deployer: true }, { deployers: [] });
  await clock.advance(6000);
  assert.match(seen.reports.at(-1)?.problem ?? '', /deployer/);
  assert.equal(seen.pulls, 0);
});
