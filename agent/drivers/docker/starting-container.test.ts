// A real engine answers an inspection of a starting container only after the start. The fake one does too, and its
// start ends on request.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { waitFor } from '#testing/scratch.ts';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { DockerEngine } from './engine.ts';

const labels = { cluster: 'c', node: 'n', service: 'web', instance: 'web-0', revision: 'r' };

test('a container that is starting does not delay the list of containers, and a start that hangs does not fail it', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-starting-'));
  const begun = Promise.withResolvers<void>();
  const started = Promise.withResolvers<void>();
  let status = 'created';
  let isStarting = false;
  let timeouts = 0;
  const inspected = () => ({
    Id: 'c0ffee',
    State: { Status: status, Running: status === 'running', StartedAt: '', FinishedAt: '', Pid: 0 },
    Config: { Labels: Object.fromEntries(Object.entries(labels).map(([key, value]) => [`photoncloud.${key}`, value])) },
    NetworkSettings: { Networks: {} },
    HostConfig: {},
    Mounts: [],
  });
  const answerTo = async (path: string): Promise<object | undefined> => {
    if (path.endsWith('/info')) return { NCPU: 1 };
    if (path.includes('/containers/create')) return { Id: 'c0ffee', Warnings: [] };
    if (path.includes('/containers/json')) return [{ Id: 'c0ffee', State: status, Labels: inspected().Config.Labels }];
    if (path.endsWith('/start')) {
      isStarting = true;
      begun.resolve();
    }
    if (isStarting) await started.promise;
    return path.endsWith('/start') ? undefined : inspected();
  };
  const server = createEngineServer((incoming, outgoing) => {
    incoming.resume();
    // After its timeout, the client reports the same error.
    if (incoming.url?.includes('c0ffee/json') && timeouts-- > 0) return void incoming.socket.destroy();
    void answerTo(incoming.url ?? '').then((body) =>
      outgoing.writeHead(body ? 200 : 204, { 'content-type': 'application/json' }).end(body && JSON.stringify(body)),
    );
  });
  const socketPath = join(dir, 'docker.sock');
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  try {
    const options = {
      clusterId: 'c',
      nodeId: 'n',
      appAddr: '127.0.0.1',
      networkPool: '10.1.0.0/16',
      networkPrefix: 28,
    };
    const engine = new DockerEngine({ socketPath, filesDirectory: join(dir, 'files'), ...options });
    const id = await engine.create(unitSpec({ labels }));
    const start = engine.start(id);
    await begun.promise;
    assert.deepEqual(await engine.list(), [{ id, labels, state: 'created' }]);
    const next = new DockerEngine({ socketPath, filesDirectory: join(dir, 'files'), ...options });
    timeouts = 1;
    assert.deepEqual(await next.list(), [{ id, labels, state: 'created' }]);
    await assert.rejects(next.start(id), /its last start may hang/);
    status = 'running';
    started.resolve();
    await start;
    assert.equal((await engine.list())[0]?.state, 'running');
    await waitFor('the next agent to see it', async () => (await next.list())[0]?.state === 'running');
  } finally {
    started.resolve();
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(dir, { recursive: true });
  }
});
