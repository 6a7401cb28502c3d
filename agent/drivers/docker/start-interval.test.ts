// Engines before Docker 25 lack the start interval of a health check.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { json } from 'node:stream/consumers';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import type { ContainerCreateOptions } from 'dockerode';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { forgetApiVersion } from './client.ts';
import { DockerEngine } from './engine.ts';

test('containers get a start interval from engines that have it', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-interval-'));
  const socketPath = join(dir, 'docker.sock');
  let version = '';
  const created: [path: string | undefined, interval: number | undefined][] = [];
  const server = createEngineServer(
    (incoming, outgoing) => {
      const answer = async (): Promise<object> => {
        const { pathname } = new URL(incoming.url ?? '', 'http://docker');
        if (pathname.endsWith('/info')) return { NCPU: 1 };
        if (pathname.includes('/images/')) return { Config: {} };
        const body = (await json(incoming)) as ContainerCreateOptions;
        created.push([pathname, body.Healthcheck?.StartInterval]);
        return { Id: 'c0ffee', Warnings: [] };
      };
      void answer().then((body) =>
        outgoing.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body)),
      );
    },
    () => ({ ApiVersion: version }),
  );
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  try {
    const spec = unitSpec();
    const check = {
      command: ['/check'],
      intervalMs: 30_000,
      timeoutMs: 1000,
      startPeriodMs: 1000,
      startIntervalMs: 3000,
      retries: 3,
    };
    for (version of ['1.41', '1.50']) {
      forgetApiVersion({ socketPath });
      const options = {
        clusterId: 'c',
        nodeId: 'n',
        appAddr: '127.0.0.1',
        networkPool: '10.1.0.0/16',
        networkPrefix: 28,
        filesDirectory: '/nowhere',
      };
      const engine = new DockerEngine({ socketPath, ...options });
      await engine.create({ ...spec, check });
      await engine.create(spec);
    }
    assert.deepEqual(created, [
      ['/v1.41/containers/create', undefined],
      ['/v1.41/containers/create', undefined],
      ['/v1.50/containers/create', 3_000_000_000],
      ['/v1.50/containers/create', undefined],
    ]);
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(dir, { recursive: true });
  }
});
