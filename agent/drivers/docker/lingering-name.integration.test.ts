// Tests a container name that stays in use after the container's removal, with a fake engine, because a real one does
// this only at random.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { DockerEngine } from './engine.ts';

const name = /\/containers\/create\?name=pc-c-web-0/;

/** Calls create while the name is in use for some time. Returns the result and the number of requests. */
async function createWhileTaken(
  takenMs: number,
): Promise<{ id: string | undefined; error: PhotonError | undefined; asked: number }> {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-linger-'));
  const clock = new SimulatedClock();
  let asked = 0;
  const server = createEngineServer((incoming, outgoing) => {
    incoming.resume();
    const answer = (status: number, body: object): void => {
      outgoing.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
    };
    if (incoming.method === 'POST' && name.test(incoming.url ?? '')) {
      asked++;
      if (clock.monotonic() >= takenMs) answer(201, { Id: 'c0ffee', Warnings: [] });
      else answer(409, { message: 'Conflict. The container name is already in use by container "dead"' });
    } else if (incoming.url?.endsWith('/info')) answer(200, { NCPU: 1 });
    else answer(404, { message: 'No such container' });
  });
  const socketPath = join(dir, 'docker.sock');
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  const engine = new DockerEngine({
    socketPath,
    clusterId: 'c',
    nodeId: 'n',
    appAddr: '127.0.0.1',
    networkPool: '10.1.0.0/16',
    networkPrefix: 28,
    filesDirectory: join(dir, 'files'),
    clock,
  });
  let id: string | undefined;
  let error: PhotonError | undefined;
  engine.create(unitSpec()).then(
    (made) => (id = made),
    (thrown: PhotonError) => (error = thrown),
  );
  try {
    await waitFor('the create to end', async () => {
      if (clock.pending > 0) await clock.advance(clock.untilNext() ?? 0);
      return id !== undefined || error !== undefined;
    });
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(dir, { recursive: true });
  }
  return { id, error, asked };
}

test('if a container name stays in use for two seconds after a removal, the agent retries until it is free', async () => {
  const { id, error, asked } = await createWhileTaken(2_000);
  assert.equal(error, undefined);
  assert.equal(id, 'c0ffee');
  assert.ok(asked > 2 && asked < 20, `asked ${asked} times in two seconds`);
});

test('a container name that stays in use is reported after the retries', async () => {
  const { id, error } = await createWhileTaken(Number.POSITIVE_INFINITY);
  assert.equal(id, undefined);
  assert.match(error?.message ?? '', /name is already in use/);
});
