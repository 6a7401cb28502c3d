import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expiredDeployments, imagesAfter, lineageOf, rollbackTarget } from './deployments.ts';
import { historyOf } from './testing/history.ts';

test('a deployment that only starts or scales services again is not the one that a rollback undoes, but a pull is', () => {
  assert.equal(rollbackTarget(historyOf({}, { version: 'a' }, { version: 'a' }))?.number, 1);
  assert.equal(
    rollbackTarget(historyOf({}, { version: 'a' }, { version: 'a', previous_images: { web: 'x' } }))?.number,
    2,
  );
});

test('after several failures, a rollback goes to the last deployment that was verified', () => {
  const failed = { status: { state: 'failed' } } as const;
  const unverified = { status: { state: 'succeeded', unverified: true } } as const;
  assert.equal(rollbackTarget(historyOf({}, {}, failed, failed))?.number, 2);
  assert.equal(rollbackTarget(historyOf({}, unverified, { status: { state: 'superseded' } }, {}))?.number, 1);
  assert.equal(rollbackTarget(historyOf(failed, failed, {})), undefined);
});

test('a rollback restores the image that the first later deployment has replaced, and no other', () => {
  const history = historyOf(
    {},
    { previous_images: { db: '1' } },
    { previous_images: { web: '2' } },
    { previous_images: { web: '3' } },
  );
  assert.deepEqual([...imagesAfter(history, 2)], [['web', '2']]);
});

test('a deployment that was rolled back is not in the lineage of a later one', () => {
  const history = historyOf({}, { status: { state: 'rolled_back' } }, { previous: { deployment: 1, settings: '{}' } });
  assert.deepEqual(
    lineageOf({ stack: 'shop', deployment: 3 }, history).map(({ number }) => number),
    [3, 1],
  );
});

const expiredOf = ([next, ...history]: ReturnType<typeof historyOf>): number[] =>
  expiredDeployments(next ?? assert.fail(), history, new Set()).map(({ number }) => number);

test('the history keeps 20 deployments, and the one that runs even after 20 failures', () => {
  assert.deepEqual(expiredOf(historyOf(...Array.from({ length: 22 }, () => ({})))), [2, 1]);

  const failed = { previous: { deployment: 1, settings: '{}' }, status: { state: 'failed' } } as const;
  assert.deepEqual(expiredOf(historyOf({}, ...Array.from({ length: 21 }, () => failed))), [2]);
});

test('the history of a large stack loses its oldest deployments sooner', () => {
  const services = { web: 'x'.repeat(1_300_000) };
  assert.deepEqual(expiredOf(historyOf(...Array.from({ length: 5 }, () => ({ services })))), [2, 1]);
});

test('the history keeps an older deployment that a backup names', () => {
  const [next = assert.fail(), ...history] = historyOf(
    ...Array.from({ length: 22 }, (_, at) => ({ uid: `${at + 1}` })),
  );
  assert.deepEqual(
    expiredDeployments(next, history, new Set(['1'])).map(({ number }) => number),
    [2],
  );
});
