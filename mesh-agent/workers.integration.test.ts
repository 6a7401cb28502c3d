// The real program with several processes on the same ports, which appear as one, on a real etcd.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { Agent, createServer } from 'node:http';
import { after, before, test } from 'node:test';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { EndpointsView } from '#model/network/sidecar-view.ts';
import type { ServedService } from './admin.ts';
import { workerVariable } from '#mesh-agent/io/listen.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';
import { ask, Program } from '#mesh-agent/testing/program.ts';

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
let control: number;

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startStore()]);
  const appPort = await freePort();
  const meshPort = await freePort();
  control = await freePort();
  const app = createServer((_req, res) => void res.end('ok'));
  await new Promise<void>((resolve) => app.listen(appPort, '127.0.0.1', resolve));
  mesh.onClose(() => {
    app.closeAllConnections();
    app.close();
  });
  await mesh.service('creditservice');
  await mesh.instance('creditservice', 'credit-0', meshPort);
  await mesh.policy('all', '*', '*', 'strict', true);
  for (const name of ['apigateway', 'creditservice']) await mesh.placeIdentity(name);
  [mesh.endpoint = ''] = etcd.endpoints;
  await mesh.place({ name: 'creditservice', instances: [{ id: 'credit-0', app: appPort, mesh: meshPort }] });
  await mesh.place({ name: 'apigateway', control });
  program = await Program.start(mesh, ['--workers', '2']);
  await waitFor('both processes to serve', async () => (await served())?.instances.length === 1);
});

after(async () => {
  await mesh.close();
  await etcd.stop();
});

async function served(): Promise<ServedService | undefined> {
  const found = await ask(program, '/services').catch(() => undefined);
  return (JSON.parse(found?.text ?? '[]') as ServedService[]).find(({ service }) => service === 'creditservice');
}

async function call(): Promise<string> {
  const { status, text } = await ask({ port: control }, 'http://creditservice/');
  return `${status} ${text}`;
}

const children = async (): Promise<number[]> =>
  (await readFile(`/proc/${program.pid}/task/${program.pid}/children`, 'utf8')).trim().split(' ').map(Number);

test('calls are distributed over the processes, and counted together', async () => {
  for (let count = 0; count < 40; count++) assert.equal(await call(), '200 ok');
  const { text } = await ask({ port: program.health }, '/metrics');
  const counted = text
    .split('\n')
    .filter((line) => /^photoncloud_mesh_requests_total\{.*target="creditservice".*status="200"/.test(line));
  assert.deepEqual([counted.length, counted[0]?.split(' ').at(-1)], [1, '40'], text);
  const view = JSON.parse((await ask(program, '/endpoints?service=creditservice')).text) as EndpointsView;
  assert.equal(view.ways.length, 2, 'both processes have called the app');
});

test('a killed process is restarted, and calls continue meanwhile', async () => {
  const [first = 0, second] = await children();
  process.kill(first, 'SIGKILL');
  await waitFor(
    'one process to be left',
    async () => (await children()).length < 2 || !(await children()).includes(first),
  );
  const agent = new Agent({ keepAlive: false });
  for (let count = 0; count < 20; count++) assert.equal(await call(), '200 ok');
  agent.destroy();
  await waitFor('another process to start', async () => (await children()).length === 2);
  assert.ok((await children()).includes(second ?? 0));
  await waitFor(
    'all processes to serve again',
    async () => (await ask({ port: program.health }, '/readyz')).status === 200,
  );
});

test('a process that hangs is replaced, and the other one stays', async () => {
  const [first = 0, second = 0] = await children();
  process.kill(first, 'SIGSTOP');
  await waitFor('its end', async () => !(await children()).includes(first));
  await waitFor(
    'all processes to serve again',
    async () => (await ask({ port: program.health }, '/readyz')).status === 200,
  );
  assert.ok((await children()).includes(second));
});

test('a process that hangs while it starts is replaced', async () => {
  const previous = await children();
  process.kill(previous[0] ?? 0, 'SIGKILL');
  const starting = await waitFor('its successor', async () =>
    (await children()).find((pid) => !previous.includes(pid)),
  );
  // A parent waits for the `exec` of its child: a stop before that would block the parent, and not only the worker.
  await waitFor('its exec', async () => (await readFile(`/proc/${starting}/environ`, 'utf8')).includes(workerVariable));
  process.kill(starting, 'SIGSTOP');
  await waitFor('its end', async () => !(await children()).includes(starting));
  await waitFor(
    'all processes to serve again',
    async () => (await ask({ port: program.health }, '/readyz')).status === 200,
  );
});

test('SIGTERM to the workers alone ends none of them', async () => {
  const all = await children();
  for (const pid of all) process.kill(pid, 'SIGTERM');
  for (let count = 0; count < 20; count++) assert.equal(await call(), '200 ok');
  assert.deepEqual(await children(), all);
});

test('SIGTERM ends all processes', async () => {
  const all = await children();
  assert.equal(await program.stop(), 0, program.said);
  for (const pid of all) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
});
