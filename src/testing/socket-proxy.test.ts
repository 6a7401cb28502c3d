// The proxy of the Docker socket, in front of a fake engine.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import {
  createServer,
  type IncomingMessage,
  request,
  type RequestOptions,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { PassThrough } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { waitFor } from './scratch.ts';
import { type SocketProxy, startSocketProxy } from './socket-proxy.ts';

const outputMebibytes = 8;
let dir: string;
let engine: Server;
let proxy: SocketProxy;
/** What the engine has sent of the output of a container. */
let sentMebibytes = 0;

before(async () => {
  dir = await mkdtemp(join(tmpdir(), 'photoncloud-proxy-'));
  engine = createServer((incoming, outgoing) => {
    if (incoming.url === '/events') outgoing.writeHead(200).flushHeaders();
    else if (incoming.url === '/containers/1/logs') void sendOutput(outgoing);
    else void text(incoming).then((body) => outgoing.end(`${incoming.method} ${incoming.url} ${body}`));
  });
  // As the engine with a container that prints its input when the input has ended.
  engine.on('upgrade', (_: IncomingMessage, socket: Socket, head: Buffer) => {
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    if (head.length > 0) socket.unshift(head);
    // Reading the socket itself to its end would destroy it.
    void text(socket.pipe(new PassThrough())).then((input) => socket.end(input));
  });
  await new Promise<void>((resolve) => engine.listen(join(dir, 'docker.sock'), resolve));
  proxy = await startSocketProxy(join(dir, 'docker.sock'), join(dir, 'agent.sock'));
});

after(async () => {
  engine.closeAllConnections();
  engine.close();
  await rm(dir, { recursive: true });
});

async function sendOutput(outgoing: ServerResponse): Promise<void> {
  for (; sentMebibytes < outputMebibytes; sentMebibytes++)
    if (!outgoing.write(Buffer.alloc(1_048_576))) await once(outgoing, 'drain');
  outgoing.end();
}

async function answerTo(options: RequestOptions, body = ''): Promise<IncomingMessage> {
  const asked = request({ socketPath: join(dir, 'agent.sock'), ...options });
  asked.end(body);
  const [answer] = (await once(asked, 'response')) as [IncomingMessage];
  return answer;
}

test('requests and answers pass unchanged, and the head of an answer does not wait for its content', async () => {
  const created = await answerTo({ method: 'POST', path: '/v1.41/containers/create?name=a%20b' }, '{}');
  assert.equal(await text(created), 'POST /v1.41/containers/create?name=a%20b {}');
  const events = await answerTo({ path: '/events' });
  assert.equal(events.statusCode, 200);
  events.destroy();
});

test('an engine with a slow reader has to wait', async () => {
  const logs = await answerTo({ path: '/containers/1/logs' });
  let before: number;
  await waitFor('the engine to wait', () => [before, (before = sentMebibytes)].every((sent) => sent === sentMebibytes));
  assert.ok(sentMebibytes < outputMebibytes, 'the proxy has read everything');
  assert.equal((await buffer(logs)).length, outputMebibytes * 1_048_576);
});

test('an attached client gets the output that follows the end of its input', async () => {
  const headers = { connection: 'Upgrade', upgrade: 'tcp' };
  const asked = request({ socketPath: join(dir, 'agent.sock'), method: 'POST', path: '/containers/1/attach', headers });
  asked.end();
  const [, socket] = (await once(asked, 'upgrade')) as [IncomingMessage, Socket];
  socket.write('first ');
  socket.end('last');
  assert.equal(await text(socket), 'first last');
});

test('commands in containers and unlisted families are refused, and then the end of the test fails', async () => {
  const paths = ['/v1.41/info', '/containers/1/exec', '/exec/1/start'];
  for (const path of paths) assert.equal((await answerTo({ method: 'POST', path })).statusCode, 403);
  engine.closeAllConnections();
  await new Promise((resolve) => engine.close(resolve));
  assert.equal((await answerTo({ path: '/info' })).statusCode, 503, 'the engine is gone');
  await assert.rejects(
    proxy.close(),
    /POST \/v1.41\/info to Docker, but docs\/guides\/docker-socket-proxy.md does not list INFO with POST/,
  );
});
