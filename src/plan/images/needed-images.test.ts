import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { neededImages } from './needed-images.ts';

test('the cluster needs the images of its services and of the revisions that it keeps for a rollback', () => {
  const cluster = new ModelCluster();
  cluster.addNode('a');
  cluster.registry = (image) =>
    image === 'local:1' ? { problem: 'unknown' } : { digest: `${image.split(':')[0]}@sha256:${image}` };
  for (const version of [1, 2]) {
    cluster.put('service', serviceOf('web', { run: { image: `app:${version}` } }));
    cluster.settle();
  }
  cluster.put('service', serviceOf('local', { run: { image: 'local:1' } }));
  cluster.settle();
  const needed = ['app@sha256:app:1', 'app:2', 'app@sha256:app:2', 'local:1'].map(
    (image) => `docker.io/library/${image}`,
  );
  assert.deepEqual([...(neededImages(cluster.tables) ?? [])].sort(), needed.sort());
});

test('a record that could name an image and is unreadable makes the answer unknown', () => {
  const cluster = new ModelCluster();
  cluster.put('service', serviceOf('web'));
  const { invalid } = cluster.tables;
  const broken = { key: 'x', ids: {}, modRevision: 1, createRevision: 1, problems: [] };
  invalid.set('x', { ...broken, kind: 'policy' });
  assert.equal(neededImages(cluster.tables)?.size, 1);
  invalid.set('x', { ...broken, kind: 'revision' });
  assert.equal(neededImages(cluster.tables), undefined);
});

test('the newest built images of each stack stay for a rollback, and no stack takes the room of another', () => {
  const cluster = new ModelCluster();
  const idOf = (number: number): string => `sha256:${String(number).padStart(64, '0')}`;
  const deployment = {
    created_at: '2026-12-01T00:00:00Z',
    created_by: 'ada',
    origin: { type: 'commit' },
    state: 'written',
  } as const;
  const put = (stack: string, images: string[][]): void =>
    cluster.put(
      'stack',
      { stack, deployments: images.map((ids, at) => ({ ...deployment, number: 20 - at, built_images: ids })) },
      stack,
    );
  put('greedy', [Array.from({ length: 300 }, (_, at) => idOf(100 + at))]);
  put('shop', [[idOf(2)], [idOf(2)], [idOf(1)]]);
  const needed = neededImages(cluster.tables);
  assert.deepEqual(
    [needed?.size, ...[1, 2, 100, 399].map((number) => needed?.has(idOf(number)))],
    [64, true, true, true, false],
  );
});
