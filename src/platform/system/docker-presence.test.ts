import assert from 'node:assert/strict';
import { once } from 'node:events';
import { link, mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { answersAsDocker } from './docker-presence.ts';

test('a socket counts as Docker only if it answers, and not as Podman', async (context) => {
  const directory = await mkdtemp(join(tmpdir(), 'engine-'));
  const socket = join(directory, 'live');
  const stale = join(directory, 'stale');
  let headers = {};
  const server = createServer((_, response) => response.writeHead(200, headers).end('OK')).listen(socket);
  context.after(() => server.close());
  context.after(() => rm(directory, { recursive: true }));
  await once(server, 'listening');
  await link(socket, stale);
  assert.equal(await answersAsDocker(stale), true);
  headers = { 'Libpod-API-Version': '4.3.1' };
  assert.equal(await answersAsDocker(socket), false);
  headers = {};
  await once(server.close(), 'close');
  assert.deepEqual([await answersAsDocker(stale), await answersAsDocker(socket)], [false, false]);
});
