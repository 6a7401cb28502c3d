// Constant load while instances start and stop, policies change and certificates are replaced: no call fails, and the
// process leaks neither connections nor memory. SOAK_S=600 is the long form.
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:http';
import { after, before, test, type TestContext } from 'node:test';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { callService } from '#client/index.ts';
import type { ServedService } from './admin.ts';
import { clusterId, Mesh } from './testing/fixture.ts';
import { ask, Program } from './testing/program.ts';

const forMs = 1000 * Number(process.env['SOAK_S'] ?? 6);

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
let control: number;

interface Running {
  id: string;
  app: number;
  mesh: number;
  draining: boolean;
  server: Server;
}
const instances: Running[] = [];
let started = 0;

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  control = await freePort();
  await mesh.service('back');
  await mesh.policy('all', '*', '*', 'strict', true);
  await renew();
  await mesh.place({ name: 'front', control });
  program = await Program.start(mesh);
  for (let count = 0; count < 3; count++) await add();
});

after(async () => {
  for (const { server } of instances) close(server);
  await mesh.close();
  await etcd.stop();
});

function close(server: Server): void {
  server.closeAllConnections();
  server.close();
}

async function renew(): Promise<void> {
  for (const name of ['front', 'back']) await mesh.placeIdentity(name);
}

async function place(): Promise<void> {
  await mesh.place({
    name: 'back',
    instances: instances.map(({ id, app, mesh, draining }) => ({ id, app, mesh, draining })),
  });
}

/** As an agent does it: ready when the sidecar accepts calls for the instance. */
async function add(): Promise<void> {
  const id = `back-${started++}`;
  const app = await freePort();
  const port = await freePort();
  const server = createServer((req, res) => void req.pipe(res));
  await new Promise<void>((resolve) => server.listen(app, '127.0.0.1', resolve));
  instances.push({ id, app, mesh: port, draining: false, server });
  await place();
  const serves = ({ service, instances: all }: ServedService): boolean => service === 'back' && all.includes(id);
  await waitFor(`${id} to be served`, async () => (await tell<ServedService[]>('/services')).some(serves));
  await mesh.instance('back', id, port);
}

/** As a controller and an agent do it: callers stop using it, its port closes, and it ends. */
async function removeOldest(): Promise<void> {
  const [oldest] = instances;
  assert.ok(oldest);
  await mesh.instance('back', oldest.id, oldest.mesh, { desired: 'draining' });
  oldest.draining = true;
  await place();
  const busy = async (): Promise<boolean> => {
    const { inbound, accepting } = await tell<{ inbound: number; accepting: boolean }>(
      `/connections?service=back&instance=${oldest.id}`,
    );
    return accepting || inbound > 0;
  };
  await waitFor(`all connections to ${oldest.id} to close`, async () => !(await busy()));
  instances.shift();
  await place();
  close(oldest.server);
  await mesh.remove(keyOf(clusterId, 'instance', 'back', oldest.id));
}

/** A response of the admin socket. */
async function tell<T>(path: string): Promise<T> {
  return JSON.parse((await ask(program, path)).text) as T;
}

const residentMb = (): number => program.memoryBytes() / 1024 / 1024;

test('no call fails, and nothing leaks', async (t: TestContext) => {
  const over = new AbortController();
  const failures = new Map<string, number>();
  let calls = 0;
  const load = Array.from({ length: 8 }, async (_, worker) => {
    while (!over.signal.aborted) {
      const body = 'x'.repeat((calls % 50) * 1000);
      try {
        const answer = await callService('back', '/', {
          mesh: `http://127.0.0.1:${control}`,
          retries: 0,
          ...(worker % 2 && { body }),
        });
        if ((await answer.text()) !== (worker % 2 ? body : '')) throw new Error('unexpected body');
      } catch (thrown) {
        failures.set(String(thrown), (failures.get(String(thrown)) ?? 0) + 1);
      }
      calls++;
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  });
  const endAt = performance.now() + forMs;
  let memoryMb: number | undefined;
  for (let round = 0; performance.now() < endAt || round < 2; round++) {
    await add();
    await mesh.policy('all', '*', '*', round % 2 ? 'strict' : 'permissive', true);
    await renew();
    await removeOldest();
    // Code that is loaded once is no leak.
    if (performance.now() > endAt - forMs / 2) memoryMb ??= residentMb();
  }
  over.abort();
  await Promise.all(load);
  assert.deepEqual([...failures], []);
  const grownMb = residentMb() - (memoryMb ?? 0);
  t.diagnostic(`${calls} calls, ${started} instances, ${grownMb.toFixed(0)} MB more than half way`);
  assert.ok(calls > 100);
  assert.ok(grownMb < 40, `${grownMb} MB more than half way`);
  await waitFor('connections to be closed', () => program.descriptors() < 80, 60_000);
});
