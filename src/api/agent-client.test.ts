// Answers of a node that an attacker controls.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import type { PhotonError } from '#model/core/errors.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { type AgentRequest, openChannel, readItems, readVolumes } from './agent-client.ts';

const { privateKey, privateKeyPem: keyPem } = generateKey();
const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
let answer = '';
let onAnswered: (() => void) | undefined;
let server: Server;
let request: AgentRequest;

before(async () => {
  server = createServer({ cert: certPem, key: keyPem }, (socket) => {
    socket.on('error', () => undefined).once('data', () => socket.write(answer, () => onAnswered?.()));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const node = { name: 'the agent', host: '127.0.0.1', port, certificates: [fingerprintSha256] };
  request = { server: node, own: { certPem, keyPem }, path: '/', signal: new AbortController().signal };
});

after(() => server.close());

/** The connection must end too. */
async function failure(ask: () => Promise<unknown>): Promise<string> {
  const connected = once(server, 'secureConnection') as Promise<[TLSSocket]>;
  const closed = connected.then(([socket]) => once(socket.resume(), 'close'));
  const reason = await ask().then(
    () => 'none',
    (error: PhotonError) => `${error.code}: ${error.message}`,
  );
  await closed;
  return reason;
}

const both = [() => openChannel(request), () => readItems(request).next()];

test('a node that does not respond, or does not end its refusal, delays the caller no longer than the time limit', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const lateFailure = async (ask: () => Promise<unknown>): Promise<string> => {
    const answered = new Promise<void>((resolve) => (onAnswered = resolve));
    const over = new AbortController();
    const reason = failure(ask).finally(() => over.abort());
    await answered;
    while (!over.signal.aborted) {
      await turn();
      context.mock.timers.tick(10_000);
    }
    return reason;
  };
  for (const ask of both) {
    answer = '';
    assert.equal(await lateFailure(ask), 'api_unreachable: no response from the agent: timed out after 10 s');
    answer = 'HTTP/1.1 403 Forbidden\r\nContent-Length: 100\r\n\r\n{';
    assert.equal(await lateFailure(ask), 'policy_refused: the agent answered 403: it gave no reason');
  }
});

test('a long time limit for the response does not extend that of the handshake', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const silent = createTcpServer((socket) => {
    socket.on('error', () => undefined).resume();
    context.mock.timers.tick(3_600_000);
  }).listen(0, '127.0.0.1');
  context.after(() => silent.close());
  await once(silent, 'listening');
  const { port } = silent.address() as AddressInfo;
  const items = readItems({ ...request, server: { ...request.server, port }, answerMs: 3_600_000 });
  await assert.rejects(items.next(), /timed out after 10 s/);
});

test('the reason of a refusal cannot change the terminal', async () => {
  const text = JSON.stringify({ message: 'no\u001b[2J\u009b2J' });
  answer = `HTTP/1.1 403 Forbidden\r\nContent-Length: ${Buffer.byteLength(text)}\r\n\r\n${text}`;
  for (const ask of both) assert.equal(await failure(ask), 'policy_refused: the agent answered 403: no [2J 2J');
});

test('a node cannot change the protocol of a request that does not ask for it', async () => {
  answer = 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n';
  assert.match(await failure(() => readItems(request).next()), /changed the protocol without a request/);
});

test('a list of a node has a limited length, and the output of an app has none', async () => {
  const line = `${JSON.stringify({ time: '2026-01-01T00:00:00Z', at: '1', text: 'x'.repeat(65_536) })}\n`;
  const body = line.repeat(300);
  answer = `HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  await assert.rejects(Readable.from(readVolumes(request)).toArray(), /its response is too long/);
  assert.equal((await Readable.from(readItems(request)).toArray()).flat().length, 300);
});
