import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { dockerClient } from './client.ts';
import { DockerEngine } from './engine.ts';

const labels = { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: 'r' };
const configs = {
  labels: { Labels: { padding: 'x'.repeat(4_000_000) } },
  volumes: { Volumes: Object.fromEntries(Array.from({ length: 10_000 }, (_, at) => [`/v${at}`, {}])) },
};

/** Starts an engine that responds with these parts of a text. */
async function startEngine(t: TestContext, partsOf: (url: string) => Iterable<string>) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-large-image-'));
  const server = createEngineServer((incoming, outgoing) => {
    incoming.resume();
    Readable.from(partsOf(incoming.url ?? '')).pipe(outgoing.writeHead(200, { 'content-type': 'application/json' }));
  });
  const socketPath = join(directory.path, 'docker.sock');
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  t.after(() => {
    server.close().closeAllConnections();
    directory.remove();
  });

  const node = { clusterId: 'c', nodeId: 'n', appAddr: '127.0.0.1', networkPool: '10.1.0.0/16', networkPrefix: 28 };
  const engine = new DockerEngine({ ...node, socketPath, filesDirectory: join(directory.path, 'files') });
  return { engine, socketPath };
}

for (const [name, Config] of Object.entries(configs))
  test(`an image whose ${name} would swell each list of containers gets no container`, async (t) => {
    const { engine } = await startEngine(t, (url) => [
      JSON.stringify(url.includes('/images/') ? { Config } : { Id: 'c0ffee', NCPU: 1, Warnings: [] }),
    ]);
    await assert.rejects(engine.create(unitSpec({ labels })), { code: 'too_large', message: new RegExp(name) });
  });

test('the list of images has all of them, and none of their labels', async (t) => {
  const image = { Id: 'sha256:1', RepoTags: ['a"{:1', 'ü\\'], Size: 5 };
  const Labels = { 'x"}': '}\\', padding: '{'.repeat(1_000_000) };
  const text = JSON.stringify([{ Labels, ...image, Descriptor: { annotations: Labels } }, image]);
  const { socketPath } = await startEngine(t, () => [text]);

  for (const isPodman of [false, true]) {
    const digests = isPodman && { RepoDigests: [] };
    assert.deepEqual(await dockerClient({ socketPath, isPodman }).listImages(), [
      { ...image, ...digests, Labels: {}, Descriptor: {} },
      { ...image, ...digests },
    ]);
  }
});

test('the settings of an image are read only up to a limit', async (t) => {
  const padding = Array<string>(100).fill('x'.repeat(1_000_000));
  const { engine } = await startEngine(t, () => ['{"Config":{"Env":["', ...padding, '"]}}']);
  await assert.rejects(engine.images.configOf('example/web:1'), { code: 'too_large' });
});
