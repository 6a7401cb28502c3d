import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DockerImages, type DockerImagesOptions } from './images.ts';

const [id, engineId] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];

test('no name of a private image opens it, and the result of a running build has none', async (t) => {
  const pushed = id.replace('sha256', 'localhost/photoncloud-pushed/prod');
  const building = 'localhost/photoncloud-building/prod:build-1';
  const found = { Id: engineId, RepoTags: [building] };
  const unary = { getImage: () => ({ inspect: async () => found }) };
  const images = new DockerImages({
    unary,
    clusterId: 'prod',
    configDirectory: '/none',
  } as unknown as DockerImagesOptions);
  const ensure = (name: string, isOpen: boolean) =>
    images.ensure(name, t.signal, undefined, (image) => (image === id ? isOpen : undefined));
  await assert.rejects(ensure(building, true), { code: 'image_missing' });
  found.RepoTags.push(pushed);
  for (const name of [id, engineId, pushed, building])
    await assert.rejects(ensure(name, false), { code: 'image_missing' }, name);
  assert.deepEqual(await ensure(id, true), { digest: id });
});
