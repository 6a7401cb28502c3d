// Follows the listeners of a program in its own network namespace, as those of a container. Needs root.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { followListeners } from './procfs.ts';

const program = `
  const { connect, createServer } = require('node:net');
  const { once } = require('node:events');
  const servers = new Map();
  process.on('message', async ({ close = [], listen = [], call = [], host = '0.0.0.0' }) => {
    for (const port of close) servers.get(port).close();
    for (const port of listen) await once(servers.set(port, createServer()).get(port).listen(port, host), 'listening');
    for (const port of call) await once(connect(port, '127.0.0.1'), 'connect');
    process.send('done');
  });`;

function startApp(context: TestContext) {
  const args = ['--net', 'sh', '-c', 'ip link set lo up && exec "$0" -e "$1"', process.execPath, program];
  const child = spawn('unshare', args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  context.after(() => child.kill());
  const listeners = followListeners(child.pid ?? 0, '127.0.0.1');
  return {
    listeners,
    ports: () =>
      listeners()
        .map(({ port }) => port)
        .sort((a, b) => a - b),
    change: (steps: { close?: number[]; listen?: number[]; call?: number[]; host?: string }) => {
      child.send(steps);
      return once(child, 'message');
    },
  };
}

test('the tables are not read again while the listeners stay, even with new connections', async (context) => {
  const app = startApp(context);
  await app.change({ listen: [80] });
  const first = app.listeners();
  assert.equal(first.length, 1);
  assert.equal(app.listeners(), first);

  await app.change({ call: [80, 80] });
  assert.equal(app.listeners(), first);
});

test('a listener is found if it opens late, beside connections, or in the place of another', async (context) => {
  const app = startApp(context);
  await app.change({});
  assert.deepEqual(app.ports(), []);

  await app.change({ listen: [80], call: [80] });
  assert.deepEqual(app.ports(), [80]);

  await app.change({ listen: [81], host: '::' });
  assert.deepEqual(app.ports(), [80, 81]);

  await app.change({ close: [80], listen: [82] });
  assert.deepEqual(app.ports(), [81, 82]);

  await app.change({ close: [81, 82] });
  assert.deepEqual(app.ports(), []);
});

test('all listeners are found if their table has many pages', async (context) => {
  const app = startApp(context);
  const ports = Array.from({ length: 100 }, (_, at) => 8000 + at);
  await app.change({ listen: ports });
  assert.deepEqual(app.ports(), ports);
});
