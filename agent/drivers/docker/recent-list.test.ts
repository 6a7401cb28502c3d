// With a fake engine, which counts the requests, and sends events when the test says so.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createEngineServer } from '#agent/testing/engine-server.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { DockerEngine } from './engine.ts';
import { RecentList } from './recent-list.ts';

test('a list that was requested before a change is not used after it', async () => {
  const recent = new RecentList<string>(new SimulatedClock(), () => true);
  const answer = Promise.withResolvers<string[]>();
  const early = recent.get(() => answer.promise);
  recent.forget();
  answer.resolve(['before']);
  await early;
  assert.deepEqual(await recent.get(async () => ['after']), ['after']);
});

test('passes share the lists of the engine until an event, a change by the agent, or for a second', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-recent-'));
  const listed: string[] = [];
  let events: ServerResponse | undefined;
  const server = createEngineServer((request, response) => {
    const { method, url = '' } = request.resume();
    response.writeHead(200, { 'content-type': 'application/json' });
    if (url.includes('/events')) return (events = response).flushHeaders();
    const kind = method === 'GET' ? /\/(containers|networks)(\/json)?\?.*label/.exec(url)?.[1] : undefined;
    if (kind) listed.push(kind);
    const isList = method === 'GET' && /\/(containers\/json|networks)\b/.test(url);
    response.end(JSON.stringify(isList ? [] : { Id: 'c0ffee', NCPU: 1 }));
  });
  const socketPath = join(dir, 'docker.sock');
  await new Promise<void>((resolve) => server.listen(socketPath, resolve));
  t.after(async () => {
    server.close().closeAllConnections();
    await rm(dir, { recursive: true });
  });
  const clock = new SimulatedClock();
  const node = { clusterId: 'c', nodeId: 'n', appAddr: '127.0.0.1', networkPool: '10.1.0.0/16', networkPrefix: 28 };
  const engine = new DockerEngine({ ...node, clock, socketPath, filesDirectory: join(dir, 'files') });
  const listedByPass = async (): Promise<string[]> => {
    listed.length = 0;
    await engine.list();
    await engine.networks.list();
    return listed;
  };
  const both = ['containers', 'networks'];

  await listedByPass();
  assert.deepEqual(await listedByPass(), both, 'without the event stream');

  let changes = 0;
  const subscription = engine.subscribe(() => changes++);
  t.after(() => subscription.cancel());
  await waitFor('the event stream', () => changes === 1);
  assert.deepEqual(await listedByPass(), both);
  assert.deepEqual(await listedByPass(), []);

  const attributes = { 'photoncloud.cluster': 'c', 'photoncloud.node': 'n' };
  events?.write(`${JSON.stringify({ Action: 'create', Actor: { ID: 'other', Attributes: attributes } })}\n`);
  await waitFor('the event', () => changes === 2);
  assert.deepEqual(await listedByPass(), both);

  await engine.networks.ensure('web');
  assert.deepEqual(await listedByPass(), ['networks']);
  await engine.create(unitSpec({ labels: { cluster: 'c', node: 'n', service: 'web', instance: 'w', revision: 'r' } }));
  assert.deepEqual(await listedByPass(), ['containers']);

  await clock.advance(1000);
  assert.deepEqual(await listedByPass(), both);
});
