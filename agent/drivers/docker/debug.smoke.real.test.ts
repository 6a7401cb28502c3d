// Terminals beside a container whose image has nothing but a static program, on a real engine and through the real API.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { after, before, test } from 'node:test';
import { noFunctions } from '#agent/testing/no-functions.ts';
import Docker from 'dockerode';
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { debugLabel, labelNames } from './container-spec.ts';
import { DockerEngine } from './engine.ts';
import { converse } from '#cli/apps/debug.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { containerOn } from '#testing/test-containers.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { containerName } from '#model/apps/unit-names.ts';
import { type AgentServer, openChannel } from '#api/agent-client.ts';
import { debugPath } from '#api/debug-protocol.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { type ClientIdentity, registerClient } from '#api/clients/register.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { DebugContainers } from './debug.ts';
import { DebugSessions } from '#agent/apps/debug/sessions.ts';

const clusterId = `debug-${randomBytes(3).toString('hex')}`;
const store = new MemoryStore(systemClock).client('test');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
const { signal } = new AbortController();
const rules: NodePolicy = {};
const path = debugPath('web', 'web-0');
/** With a real clock, retries would continue after the engine has stopped, and the test would never end. */
const clock = new SimulatedClock();
let handle: DockerEngineHandle;
let docker: Docker;
let engine: DockerEngine;
let api: AgentApi;
let server: AgentServer;
let anna: ClientIdentity;

/** As an agent that has just started. */
function containers(): DebugContainers {
  const policy = { rules: () => rules, admitImage: () => Promise.resolve() };
  const node = { nodeId: 'node-1', socketPath: handle.agentSocketPath, image: benchImage };
  return new DebugContainers({ ...ports, ...node, clock, engine, mayUse: () => false, policy });
}

before(async () => {
  handle = await ensureDocker();
  await ensureBenchImage(handle);
  docker = new Docker({ socketPath: handle.socketPath });
  const network = { appAddr: '127.0.0.1', networkPool: '10.213.0.0/16', networkPrefix: 26, filesDirectory: '/nowhere' };
  engine = new DockerEngine({ socketPath: handle.agentSocketPath, clusterId, nodeId: 'node-1', ...network });
  const labels = {
    [labelNames.cluster]: clusterId,
    [labelNames.node]: 'node-1',
    [labelNames.service]: 'web',
    [labelNames.instance]: 'web-0',
  };
  const script =
    'umask 077; /busybox mkdir /tmp/own; echo secret > /tmp/own/file; exec /busybox httpd -f -p 8080 -h /www';
  const app = await containerOn(handle, benchImage);
  await app
    .withName(containerName(clusterId, 'web-0'))
    .withEntrypoint(['/busybox', 'sh', '-c', script])
    .withUser('1234')
    .withLabels(labels)
    .withNetworkMode('none')
    .withDroppedCapabilities('ALL')
    .start();
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const own = containers();
  const sessions = { log: silentLog, policy: () => rules, report: () => Promise.resolve() };
  api = await openAgentApi({
    ...ports,
    listen: '127.0.0.1:0',
    credentials: () => Promise.resolve({ certPem, keyPem, bundlePem: '' }),
    policy: () => rules,
    ...noFunctions,
    debug: new DebugSessions({ ...sessions, find: (service, id) => own.find(service, id) }),
  });
  server = { name: 'the agent', host: '127.0.0.1', port: api.port, certificates: [fingerprintSha256] };
  anna = await registerClient({ ...ports, user: 'anna', role: 'operator' });
});

after(async () => {
  await anna?.close();
  await api?.close();
  const label = [`${labelNames.cluster}=${clusterId}`];
  for (const { Id } of await docker.listContainers({ all: true, filters: { label } }))
    await docker.getContainer(Id).remove({ force: true });
  await handle?.stop();
});

async function left(): Promise<number> {
  return (
    await docker.listContainers({
      all: true,
      filters: { label: [`${debugLabel}=node-1`, `${labelNames.cluster}=${clusterId}`] },
    })
  ).length;
}

async function areRemoved(): Promise<boolean> {
  await clock.advance(clock.untilNext() ?? 0);
  return (await left()) === 0;
}

/** Runs a command without a terminal. */
async function run(command: string[], input = ''): Promise<{ code: number | undefined; out: string; err: string }> {
  const stdin = new PassThrough();
  const stdout = new PassThrough();
  const stderr = new PassThrough();
  const printed = { out: '', err: '' };
  stdout.on('data', (bytes: Buffer) => (printed.out += bytes.toString()));
  stderr.on('data', (bytes: Buffer) => (printed.err += bytes.toString()));
  stdin.end(input);
  const code = await converse(
    await openChannel({ server, own: anna, path, signal }),
    { command },
    { stdin, stdout, stderr },
  );
  return { code, ...printed };
}

// First, as the sessions of other tests remove containers too.
test('a container that the engine lists, but does not find yet, is removed later', async (t) => {
  await docker.createContainer({
    Image: benchImage,
    Labels: { [labelNames.cluster]: clusterId, [debugLabel]: 'node-1' },
  });
  const missing = Object.assign(new Error('No such container'), { statusCode: 404 });
  t.mock.method(Docker.Container.prototype, 'remove', () => Promise.reject(missing), { times: 1 });
  await containers().clean();
  assert.equal(clock.pending, 1);
  await waitFor('the removal', areRemoved);
});

test('a shell beside the app has a terminal that follows the size of the client, and passes its exit code', async () => {
  const stdin = new PassThrough();
  const stderr = new PassThrough();
  const stdout = Object.assign(new PassThrough(), { columns: 77, rows: 31 });
  let printed = '';
  stdout.on('data', (bytes: Buffer) => (printed += bytes.toString()));
  const request = { command: ['/busybox', 'sh'], terminal: { columns: 77, rows: 31, type: 'vt100' } };
  const ended = converse(await openChannel({ server, own: anna, path, signal }), request, { stdin, stdout, stderr });
  stdin.write('/busybox stty size; echo $TERM\n');
  await waitFor('the first size', () => /31 77\r\nvt100\r\n/.test(printed));
  assert.deepEqual(
    (await engine.list()).map(({ labels }) => labels.instance),
    ['web-0'],
    'the agent takes it for an app',
  );
  stdout.columns = 99;
  stdout.emit('resize');
  await waitFor('the next size', () => {
    stdin.write('/busybox stty size\n');
    return printed.includes('31 99\r\n');
  });
  stdin.write('exit 3\n');
  assert.equal(await ended, 3);
  await waitFor('the removal', areRemoved);
});

test('a command reaches the files, processes and ports of the app; its input, output and errors stay apart', async () => {
  const script =
    '/busybox cat /proc/1/root/tmp/own/file - && /busybox wget -qO- http://127.0.0.1:8080/healthz && echo error >&2; exit 4';
  assert.deepEqual(await run(['/busybox', 'sh', '-c', script], 'input\n'), {
    code: 4,
    out: 'secret\ninput\nok\n',
    err: 'error\n',
  });
  await assert.rejects(run(['/missing']), /no such file or directory/);
  rules.registries = ['registry.example'];
  await assert.rejects(run(['/busybox', 'true']), /the policy of this node refuses localhost/);
  delete rules.registries;
  await waitFor('the removal', areRemoved);
});

test('a container is removed when its client is killed, and by the next agent', async () => {
  const script = `
    import { openChannel } from '#api/agent-client.ts';
    const channel = await openChannel({ ...JSON.parse(process.env.REQUEST), signal: new AbortController().signal });
    channel.send(JSON.stringify({ command: ['/busybox', 'sleep', '1000'] }));`;
  const { certPem, keyPem } = anna;
  const env = { ...process.env, REQUEST: JSON.stringify({ server, own: { certPem, keyPem }, path }) };
  const root = join(import.meta.dirname, '../../..');
  const client = spawn(process.execPath, ['--input-type=module', '-e', script], { cwd: root, env, stdio: 'inherit' });
  await waitFor('its container', async () => (await left()) === 1);
  client.kill('SIGKILL');
  await once(client, 'exit');
  await waitFor('the removal', areRemoved);
  const channel = await openChannel({ server, own: anna, path, signal });
  const closed = new Promise((resolve) => channel.once('close', resolve));
  channel.send(JSON.stringify({ command: ['/busybox', 'sleep', '1000'] }));
  await waitFor('another container', async () => (await left()) === 1);
  await containers().clean();
  // The session may have begun the removal, and then `clean` does not wait for it.
  await waitFor('the removal by the next agent', areRemoved);
  await closed;
});

test('a user cannot name an image that the node has only for a stack', async () => {
  const { Id: image } = await docker.getImage(benchImage).inspect();
  const target = (await containers().find('web', 'web-0')) ?? assert.fail('the app is not found');
  await assert.rejects(target.start({ image, command: ['/busybox', 'true'] }, signal), { code: 'image_missing' });
});
