// The signal that asks a container to stop, with a fake engine.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { DockerEngine } from './engine.ts';

test("a container stops with its service's signal, and without one with that of its image", async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-signal-'));
  const sent: (string | null)[] = [];
  const Labels = { 'photoncloud.cluster': 'c', 'photoncloud.node': 'n' };
  const server = createEngineServer(({ url = '' }, answer) => {
    const { pathname, searchParams } = new URL(url, 'http://docker');
    const signal = searchParams.get('signal');
    if (signal === 'SIGNONE')
      return void answer.writeHead(400).end(JSON.stringify({ message: 'Invalid signal: SIGNONE' }));
    if (pathname.endsWith('/kill')) sent.push(signal);
    const [StopSignal] = [/postgres/.test(pathname) && 'SIGINT', /broken/.test(pathname) && 'SIGNONE'].filter(Boolean);
    const Config = { Labels, StopSignal };
    const found = { Id: 'c0ffee', Config, State: { Running: sent.length === 0 } };
    answer.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(found));
  });
  const socketPath = join(dir, 'docker.sock');
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  try {
    const network = { appAddr: '127.0.0.1', networkPool: '10.1.0.0/16', networkPrefix: 28 };
    const engine = new DockerEngine({
      socketPath,
      clusterId: 'c',
      nodeId: 'n',
      filesDirectory: join(dir, 'files'),
      ...network,
    });
    await engine.stop('postgres', undefined, 5);
    await engine.stop('postgres', 'SIGTERM', 5);
    await engine.stop('postgres', 'SIGQUIT', 5);
    await engine.stop('redis', undefined, 5);
    // Not all builders check the signal of an image.
    await engine.stop('broken', undefined, 5);
    assert.deepEqual(sent, ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGTERM', 'SIGTERM']);
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(dir, { recursive: true });
  }
});
