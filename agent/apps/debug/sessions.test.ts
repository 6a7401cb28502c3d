// Terminals through the real API, beside a simulated app: with users who may not open them, and with clients that
// misbehave.
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, before, beforeEach, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { converse } from '#cli/apps/debug.ts';
import { waitFor } from '#testing/scratch.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { type AgentServer, openChannel } from '#api/agent-client.ts';
import { debugPath, outputStreams, type TerminalSize } from '#api/debug-protocol.ts';
import type { DebugReport } from '#api/protocol.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { type ClientIdentity, registerClient } from '#api/clients/register.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { DebugSessions } from './sessions.ts';
import type { DebugRun } from '#agent/core/driver.ts';

const store = new MemoryStore(systemClock).client('test');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId: 'demo' };
const policy: NodePolicy = {};
const { signal } = new AbortController();
const principals: ClientIdentity[] = [];
/** What the node has reported, and what happened to the commands. */
const seen = { reports: [] as DebugReport[], sizes: [] as TerminalSize[], started: 0, removed: 0, sent: 0 };
let report: (report: DebugReport) => Promise<void>;
let api: AgentApi;
let server: AgentServer;

/** Returns its input on stdout and ends with 7. `endless`: prints without an end instead. */
function simulated(command: readonly string[] = []): DebugRun {
  seen.started++;
  const input = new PassThrough();
  return {
    input,
    output: async (send) => {
      while (command[0] === 'endless') {
        await send(outputStreams.stdout, Buffer.alloc(65_536));
        seen.sent += 65_536;
      }
      for await (const bytes of input as AsyncIterable<Buffer>) await send(outputStreams.stdout, bytes);
      await send(outputStreams.stderr, Buffer.from('bye'));
    },
    resize: async (size) => {
      await turn();
      seen.sizes.push(size);
    },
    exitCode: () => Promise.resolve(7),
    remove: () => {
      seen.removed++;
      input.destroy();
      return Promise.resolve();
    },
  };
}

before(async () => {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const target = { start: ({ command }: { command?: string[] }) => Promise.resolve(simulated(command)) };
  const find = (service: string) =>
    Promise.resolve({ web: target, task: { ...target, isHeld: true as const } }[service]);
  api = await openAgentApi({
    ...ports,
    listen: '127.0.0.1:0',
    credentials: () => Promise.resolve({ certPem, keyPem, bundlePem: '' }),
    policy: () => policy,
    ...noFunctions,
    debug: new DebugSessions({ log: silentLog, policy: () => policy, find, report: (sent) => report(sent) }),
  });
  server = { name: 'the agent of node-1', host: '127.0.0.1', port: api.port, certificates: [fingerprintSha256] };
});

after(async () => {
  await api.close();
  for (const user of principals) await user.close();
});

beforeEach(() => {
  Object.assign(seen, { reports: [], sizes: [], started: 0, removed: 0, sent: 0 });
  report = (report) => Promise.resolve(void seen.reports.push(report));
});

async function principal(user: string): Promise<ClientIdentity> {
  const own = await registerClient({ ...ports, user });
  principals.push(own);
  return own;
}

const open = (own: ClientIdentity, service = 'web') =>
  openChannel({ server, own, path: debugPath(service, 'web-0'), signal });

/** A client's input and output. */
function streamsWith(input = '') {
  const stdin = new PassThrough();
  const stdout = new PassThrough();
  const stderr = new PassThrough();
  stdin.end(input);
  return { stdin, stdout, stderr };
}

const refused = (code: string, message: RegExp) => (error: PhotonError) =>
  error.code === code && message.test(error.message);

test('a terminal needs a listed certificate, a policy that allows it, and an instance on this node', async () => {
  const anna = await principal('anna');
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const unknown = { certPem, keyPem, close: () => Promise.resolve() };
  await assert.rejects(open(unknown), refused('api_denied', /401/));
  await assert.rejects(open(anna, 'other'), refused('not_found', /does not run on this node/));
  policy.debug = false;
  await assert.rejects(open(anna), refused('policy_refused', /policy\.debug/));
  delete policy.debug;
  assert.equal(seen.started, 0);
});

test('the input of run needs what exec needs, is in the audit log, and reaches only a container that waits for it', async () => {
  const anna = await principal('anna');
  policy.exec = false;
  await assert.rejects(open(anna, 'task'), refused('policy_refused', /policy\.exec/));
  delete policy.exec;
  await assert.rejects(converse(await open(anna), { attach: true }, streamsWith()), /has started already/);
  await assert.rejects(converse(await open(anna, 'task'), { command: ['sh'] }, streamsWith()), /has not started yet/);
  assert.equal(seen.started, 0);
  assert.equal(await converse(await open(anna, 'task'), { attach: true }, streamsWith()), 7);
  assert.deepEqual(seen.reports, [{ user: 'anna', service: 'task', instance_id: 'web-0', command: 'run web-0' }]);
  await waitFor('its removal', () => seen.removed === 1);
});

test('a policy can forbid exec alone; the audit log has each exec and cp, without the values of variables', async () => {
  const anna = await principal('anna');
  const request = { command: ['psql'], exec: { env: ['PASSWORD=secret'], user: 'root' } };
  policy.exec = false;
  await assert.rejects(
    converse(await open(anna), request, streamsWith()),
    /policy\.exec.*photoncloud-ctl exec --debug web-0/,
  );
  delete policy.exec;
  assert.equal(seen.started, 0);
  await converse(await open(anna), request, streamsWith());
  await converse(await open(anna), { copy: { action: 'write_file', path: '/etc/x' } }, streamsWith());
  const commands = seen.reports.map(({ command }) => command);
  assert.deepEqual(commands, ['exec -u root -e PASSWORD web-0 -- psql', 'cp - web-0:/etc/x']);
  await waitFor('their removal', () => seen.removed === 2);
});

test('input, output, sizes and the exit code pass; the audit log has the user and the command', async () => {
  const streams = streamsWith('hello');
  const terminal = { columns: 80, rows: 24, type: 'xterm' };
  const code = await converse(
    await open(await principal('anna')),
    { command: ['cat', "it's"], image: 'tools:1', terminal },
    streams,
  );
  assert.equal(code, 7);
  streams.stdout.end();
  streams.stderr.end();
  assert.deepEqual([await text(streams.stdout), await text(streams.stderr)], ['hello', 'bye']);
  const command = "debug web-0 --image tools:1 -- cat 'it'\\''s'";
  assert.deepEqual(seen.reports, [{ user: 'anna', service: 'web', instance_id: 'web-0', command }]);
  await waitFor('the removal', () => seen.removed === 1);
});

test('nothing starts without a record in the audit log', async () => {
  report = () => Promise.reject(new Error('no controller'));
  await assert.rejects(
    converse(await open(await principal('anna')), {}, streamsWith()),
    /could not write this to the audit log: .*no controller/,
  );
  assert.equal(seen.started, 0);
});

test('a user has few terminals at once; those of a client that disappears are removed', async () => {
  const anna = await principal('anna');
  const channels = await Promise.all(Array.from({ length: 4 }, () => open(anna)));
  for (const channel of channels) channel.send('{}');
  await waitFor('four terminals', () => seen.started === 4);
  await assert.rejects(
    open(await principal('anna')),
    refused('api_unreachable', /429: .* 4 open terminals already, 4 of them yours/),
  );
  const other = await open(await principal('ben'));
  for (const socket of [...channels, other]) socket.terminate();
  await waitFor('their removal', () => seen.removed === 4);
  await waitFor('room for another one', async () => (await open(anna)).terminate() === undefined);
});

test('unread output, thousands of sizes and huge messages need little memory, and delay no other terminal', async () => {
  const mallory = await principal('mallory');
  const [unread, restless, huge] = await Promise.all([open(mallory), open(mallory), open(mallory)]);
  unread.send(JSON.stringify({ command: ['endless'] }));
  unread.pause();
  restless.send('{}');
  for (let at = 1; at <= 5000; at++) restless.send(JSON.stringify({ columns: at, rows: 1 }));
  huge.send('{}');
  huge.send(Buffer.alloc(2_000_000));
  await new Promise((resolve) => huge.once('close', resolve));
  const anna = await principal('anna');
  await waitFor('the first output and size', () => seen.sent > 0 && seen.sizes.length > 0);
  // The output has stopped if there is none during a whole other terminal.
  for (let before = 0; before < seen.sent;) {
    before = seen.sent;
    assert.equal(await converse(await open(anna), {}, streamsWith('hello')), 7);
    assert.ok(seen.sent < 50_000_000, `${seen.sent} bytes`);
  }
  unread.terminate();
  restless.terminate();
  await waitFor('the removal', () => seen.removed === seen.started);
  assert.ok(
    seen.sizes.every(({ columns }, at) => columns === at + 1),
    'sizes are applied in order',
  );
});
