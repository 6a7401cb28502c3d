import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment } from '#model/core/generated.ts';
import { imagesAfter, keptOf, rollbackTarget } from './deployments.ts';

const common = {
  created_at: '2026-12-01T00:00:00Z',
  created_by: 'anna',
  origin: { type: 'files' },
  state: 'written',
} as const;

/** Takes the oldest first. By default, each has other files, and changes a service. */
const historyOf = (...all: Partial<Deployment>[]): Deployment[] =>
  all.map((one, at) => ({ ...common, number: at + 1, version: String(at), services: ['web'], ...one })).toReversed();

test('a deployment that only starts or scales services again is not the one that a rollback undoes, but a pull is', () => {
  assert.equal(rollbackTarget(historyOf({}, { version: 'a' }, { version: 'a' }))?.number, 1);
  assert.equal(
    rollbackTarget(historyOf({}, { version: 'a' }, { version: 'a', previous_images: { web: 'x' } }))?.number,
    2,
  );
  assert.equal(rollbackTarget(historyOf({ state: 'incomplete' }, { state: 'failed' }, {})), undefined);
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

test('the history of a large stack loses its oldest deployments before its record gets too large', () => {
  const services = Array.from({ length: 1000 }, (_, at) => `shop-${'a'.repeat(50)}${at}`);
  const kept = keptOf(historyOf(...Array.from({ length: 20 }, () => ({ services }))));
  assert.deepEqual(
    kept.map(({ number }) => number),
    [20, 19, 18, 17],
  );
});
