// What operators read about the API that the agent uses, compared with what tests admit.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { isAtLeast } from '#plan/apps/instances/engine-api.ts';
import { dockerClient } from './client.ts';
import { usedApi } from '#agent/drivers/docker/testing/used-api.ts';
import { familyOf } from '#agent/drivers/docker/api/errors.ts';

const page = readFileSync(join(import.meta.dirname, '../../../docs/guides/docker-socket-proxy.md'), 'utf8');

/** A request of each family, and its methods that change something. */
const requests = {
  AUTH: '/auth',
  BUILD: '/build',
  COMMIT: '/commit',
  CONTAINERS: '/containers/a1',
  EVENTS: '/events',
  EXEC: '/exec/a1/start',
  IMAGES: '/images/registry.example/web:1/json',
  INFO: '/info',
  NETWORKS: '/networks/a1',
  PING: '/_ping',
  PLUGINS: '/plugins',
  SECRETS: '/secrets',
  SWARM: '/swarm',
  SYSTEM: '/system/df',
  VERSION: '/version',
  VOLUMES: '/volumes/a1',
};

test('docs/guides/docker-socket-proxy.md lists the families of the Docker API that the agent uses, with their methods', () => {
  const rows = [...page.matchAll(/^\| ([A-Z]+) \| ([A-Z, ]+) \|/gm)].map(([, family = '', methods = '']) => [
    family,
    methods.split(', '),
  ]);
  assert.deepEqual(
    Object.fromEntries(rows),
    usedApi,
    'correct the table in docs/guides/docker-socket-proxy.md, or usedApi',
  );
});

test('the proxy of a hardened machine allows these families and no others', () => {
  const unitFile = 'src/package/units/photoncloud-docker-proxy.service';
  const unit = readFileSync(join(import.meta.dirname, '../../..', unitFile), 'utf8');
  for (const method of ['GET', 'POST', 'PUT', 'DELETE']) {
    const [, pattern = ''] = new RegExp(`method ${method} . . path_reg (\\S+)`).exec(unit) ?? [];
    const allowed = Object.entries(requests).filter(([, path]) => new RegExp(pattern).test(`/v1.41${path}`));
    const used = Object.keys(usedApi).filter((family) => usedApi[family]?.includes(method));
    assert.deepEqual(
      allowed.map(([family]) => family),
      used,
      `correct the rule for ${method} in ${unitFile}`,
    );
  }
});

test('each request belongs to one family; a command in a container is EXEC', () => {
  for (const [family, path] of Object.entries(requests)) {
    assert.equal(familyOf({ path }), family);
    assert.equal(familyOf({ path: `/v1.41${path}?all=true` }), family);
  }
  assert.equal(familyOf({ path: '/v1.41/containers/a1/exec' }), 'EXEC');
});

test('a request to attach has no body, so that HAProxy passes it on', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-attach-'));
  const engine = createEngineServer().listen(join(dir, 'docker.sock'));
  t.after(() => {
    engine.close();
    rmSync(dir, { recursive: true });
  });
  await once(engine, 'listening');
  const asked = once(engine, 'upgrade') as Promise<[IncomingMessage, Socket, Buffer]>;
  const client = dockerClient({ socketPath: join(dir, 'docker.sock') });
  const attached = client.getContainer('a1').attach({ stream: true, stdin: true, hijack: true });
  const [{ headers }, socket, body] = await asked;
  socket.end('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
  (await attached).end();
  assert.deepEqual([headers['content-length'], headers['transfer-encoding'], body.length], ['0', undefined, 0]);
});

test('a client follows no redirect of the engine', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'photoncloud-client-'));
  const socketPath = join(directory, 'docker.sock');
  const target = createServer((_, answer) => answer.end('{}')).listen(0, '127.0.0.1');
  await once(target, 'listening');
  const location = `http://127.0.0.1:${(target.address() as AddressInfo).port}/`;
  const engine = createEngineServer((_, answer) => answer.writeHead(301, { location }).end()).listen(socketPath);
  t.after(() => {
    for (const server of [engine, target]) server.close().closeAllConnections();
    rmSync(directory, { recursive: true, force: true });
  });
  await once(engine, 'listening');
  await assert.rejects(dockerClient({ socketPath }).getImage('any').inspect(), /redirects/);
});

test('a client uses the newest common version of the API, even after the engine is replaced, and says if there is none', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'photoncloud-client-'));
  const socketPath = join(directory, 'docker.sock');
  let least = '1.12';
  let most = '1.41';
  const engine = createEngineServer(
    ({ url = '' }, answer) => {
      const [, used = ''] = /^\/v([\d.]+)\/info$/.exec(url) ?? [];
      if (isAtLeast(used, least) && isAtLeast(most, used)) return void answer.end(JSON.stringify({ used }));
      answer
        .writeHead(400)
        .end(JSON.stringify({ message: `client version ${used} is too ${isAtLeast(used, least) ? 'new' : 'old'}.` }));
    },
    () => ({ Version: '1.2.3', ApiVersion: most, MinAPIVersion: least }),
  ).listen(socketPath);
  t.after(() => {
    engine.close().closeAllConnections();
    rmSync(directory, { recursive: true, force: true });
  });
  await once(engine, 'listening');
  const client = dockerClient({ socketPath });
  const usedWith = async (...range: [string, string]): Promise<string> => {
    [least, most] = range;
    return ((await client.info()) as { used: string }).used;
  };
  assert.equal(await usedWith('1.12', '1.41'), '1.41');
  assert.equal(await usedWith('1.44', '1.52'), '1.51');
  assert.equal(await usedWith('1.24', '1.45'), '1.45');
  await assert.rejects(usedWith('1.60', '1.70'), {
    message: /Docker 1.2.3 .* 1.60 to 1.70/,
    next: /upgrade PhotonCloud/,
  });
  await assert.rejects(usedWith('1.12', '1.40'), { code: 'engine_unreachable', next: /install Docker 20.10/ });
  assert.equal(await usedWith('1.44', '1.44'), '1.44');
});
