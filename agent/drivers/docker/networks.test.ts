// What a real engine does only for a moment, or only on other machines: a fake one answers as the test says.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import type { ContainerEngine } from '#platform/ports.ts';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { DockerEngine } from './engine.ts';

type Answer = readonly [status: number, body: object];

async function withEngine(
  answerTo: (method?: string) => Answer | Promise<Answer>,
  use: (engine: ContainerEngine) => Promise<void>,
): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-networks-'));
  const server = createEngineServer(({ method }, answer) => {
    void Promise.resolve(answerTo(method)).then(([status, body]) =>
      answer.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body)),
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
    await use(new DockerEngine({ socketPath, filesDirectory: join(dir, 'files'), ...options }));
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(dir, { recursive: true });
  }
}

test('a network is not listed while it is removed, so that no new container uses it', async () => {
  const begun = Promise.withResolvers<void>();
  const refused = Promise.withResolvers<void>();
  const network = {
    Id: 'c0ffee',
    Name: '0-pc_c_n_web',
    Labels: { 'photoncloud.service': 'web' },
    IPAM: { Config: [{ Subnet: '10.1.0.0/28', Gateway: '10.1.0.1' }] },
  };
  // A real engine removes the bridge of a network before the network. This one removes neither until the test allows
  // it.
  const answerTo = async (method?: string): Promise<Answer> => {
    if (method !== 'DELETE') return [200, [network]];
    begun.resolve();
    await refused.promise;
    return [403, { message: 'the network has active endpoints' }];
  };
  await withEngine(answerTo, async (engine) => {
    const names = async (): Promise<string[]> => (await engine.networks.list()).map(({ name }) => name);
    assert.deepEqual(await names(), [network.Name]);
    const removal = engine.networks.remove(network.Name);
    await begun.promise;
    assert.deepEqual(await names(), []);
    refused.resolve();
    await assert.rejects(removal);
    assert.deepEqual(await names(), [network.Name], 'it stays if the engine refuses to remove it');
  });
});

test('if the engine refuses a network with IPv6, the error says what to do', async () => {
  const message =
    'failed to enable IPv6 forwarding: open /proc/sys/net/ipv6/conf/default/forwarding: no such file or directory';
  const answerTo = (method?: string): Answer => (method === 'POST' ? [500, { message }] : [200, []]);
  await withEngine(answerTo, async (engine) => {
    const isExplained = (error: PhotonError): boolean =>
      error.message.includes(message) && error.facts.advice?.endsWith('remove run.ipv6') === true;
    await assert.rejects(engine.networks.ensure('web', true), isExplained);
    await assert.rejects(engine.networks.ensure('web'), (error: PhotonError) => error.facts.advice === undefined);
  });
});
