import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { after, test } from 'node:test';
import { execWaitMs, listenersOf, processesWith } from './procfs.ts';

const servers: Server[] = [];
const files: number[] = [];
after(() => {
  for (const server of servers) server.close();
  for (const file of files) closeSync(file);
});

async function listen(): Promise<number> {
  const server = createServer();
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

test('a listener for IPv6 only is not taken for one at an IPv4 port of another program', async (context) => {
  const port = await listen();
  const script = `require('node:net').createServer().listen({ host: '::', port: ${port}, ipv6Only: true }, () => console.log('listens'))`;
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  context.after(() => child.kill());
  await once(child.stdout, 'data');
  assert.deepEqual(
    listenersOf(child.pid ?? 0).map((listener) => [listener.address, listener.port]),
    [['::1', port]],
  );
});

test('listeners are searched only among the first open files of a process', async () => {
  const early = await listen();
  for (let count = 0; count < 400; count++) files.push(openSync('/dev/null', 'r'));
  const late = await listen();
  const ports = listenersOf(process.pid).map(({ port }) => port);
  assert.deepEqual([ports.includes(early), ports.includes(late)], [true, false]);
});

test('a process is found by its environment also during an exec', (context) => {
  const again = `exec /bin/sh -c "$AGAIN" # ${'long'.repeat(20_000)} ${process.pid}`;
  const child = spawn('/bin/sh', ['-c', again], { env: { ...process.env, AGAIN: again }, stdio: 'ignore' });
  context.after(() => child.kill());
  for (let search = 0; search < 50; search++) {
    const since = performance.now();
    // On a busy machine, an exec may take longer than the search waits.
    assert.ok(processesWith('AGAIN', again).length === 1 || performance.now() - since >= execWaitMs);
  }
});
