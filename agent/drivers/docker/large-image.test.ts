import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { DockerEngine } from './engine.ts';

const labels = { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: 'r' };
const configs = {
  labels: { Labels: { padding: 'x'.repeat(4_000_000) } },
  volumes: { Volumes: Object.fromEntries(Array.from({ length: 10_000 }, (_, at) => [`/v${at}`, {}])) },
};

for (const [name, Config] of Object.entries(configs))
  test(`an image whose ${name} would swell each list of containers gets no container`, async (t) => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-large-image-'));
    const server = createEngineServer((incoming, outgoing) => {
      incoming.resume();
      const body = incoming.url?.includes('/images/') ? { Config } : { Id: 'c0ffee', NCPU: 1, Warnings: [] };
      outgoing.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    });
    const socketPath = join(directory.path, 'docker.sock');
    await new Promise<void>((resolve) => server.listen(socketPath, resolve));
    t.after(() => server.close().closeAllConnections());

    const node = { clusterId: 'c', nodeId: 'n', appAddr: '127.0.0.1', networkPool: '10.1.0.0/16', networkPrefix: 28 };
    const engine = new DockerEngine({ ...node, socketPath, filesDirectory: join(directory.path, 'files') });
    await assert.rejects(engine.create(unitSpec({ labels })), { code: 'too_large', message: new RegExp(name) });
  });
