// Which containers the agent kills after a takeover, and what it reports. With a fake engine, as a real one does not
// fail on request.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { LastKnown } from '#agent/network/firewall/last-known.ts';
import { waitFor } from '#testing/scratch.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { SecondWriters } from './second-writers.ts';

const mountsOf = (volume: string) => [{ Name: volume, Source: `/missing/${volume}`, Destination: '/data', RW: true }];

/** Creates a node on which `shop-db` and `shop-web` run, each on the volume with its name in Docker Compose. */
function node() {
  const clock = new SimulatedClock();
  const running = new Map<string, { Labels: Record<string, string>; Mounts: object[] }>();
  /** The status with which the engine refuses all calls for a container. */
  const refused = new Map<string, number>();
  for (const name of ['db', 'web']) {
    const mounts = JSON.stringify({ sources: [{ kind: 'volume', name }], given: [name] });
    const labels = { cluster: 'c', node: 'n', service: `shop-${name}`, mounts };
    running.set(name, { Labels: prefixed('photoncloud', labels), Mounts: mountsOf(name) });
  }
  const call = async <T>(id: string, answer: () => T): Promise<T> =>
    refused.has(id) ? Promise.reject(Object.assign(new Error('denied'), { statusCode: refused.get(id) })) : answer();
  const docker = {
    listContainers: async () =>
      [...running].map(([id, container]) => ({ ...container, Id: id, Names: [`/${id}`], State: 'running' })),
    getContainer: (id: string) => ({
      inspect: () => call(id, () => ({ Config: running.get(id), Mounts: running.get(id)?.Mounts })),
      kill: () => call(id, () => running.delete(id)),
    }),
  } as unknown as Docker;
  const disk = new Map<string, string>();
  const files = {
    readAs: async <T>(path: string, parse: (text: string) => T) =>
      disk.has(path) ? parse(disk.get(path) ?? '') : undefined,
    write: async (path: string, text: string) => void disk.set(path, text),
  };
  const startAgent = (): SecondWriters =>
    new SecondWriters({
      clock,
      clusterId: 'c',
      nodeId: 'n',
      log: silentLog,
      docker,
      saved: { takenOver: new LastKnown(files, 'taken', []), writers: new LastKnown(files, 'writers', []) },
      isLive: () => true,
      onChange: () => undefined,
    });
  const up = (name: string, service: string, { project = 'my_shop', volume = service } = {}): void =>
    void running.set(name, {
      Labels: prefixed('com.docker.compose', { project, service, 'container-number': '1' }),
      Mounts: mountsOf(volume),
    });
  return { clock, others: () => [...running.keys()].slice(2), refused, running, startAgent, up };
}

function prefixed(prefix: string, labels: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).map(([key, value]) => [`${prefix}.${key}`, value]));
}

async function reportOf(writers: SecondWriters): Promise<string[]> {
  return (await writers.list())
    .map(({ container, problem = 'ended', service }) => `${container} ${service} ${problem}`)
    .sort();
}

test('a failed kill is reported and retried, and keeps no other container alive; the report survives a restart', async () => {
  const { clock, others, refused, startAgent, up } = node();
  for (const name of ['db-1', 'db-2']) up(`${name}.taken-over`, 'db');
  refused.set('db-1.taken-over', 500);
  const writers = startAgent();
  await writers.killAll();
  assert.deepEqual(others(), ['db-1.taken-over']);
  assert.deepEqual(await reportOf(startAgent()), ['db-1.taken-over shop-db denied', 'db-2.taken-over shop-db ended']);
  refused.clear();
  await clock.advance(clock.untilNext() ?? assert.fail('no retry'));
  await waitFor('the retry', async () => (await reportOf(writers)).every((line) => line.endsWith('ended')));
  assert.deepEqual(others(), []);
});

test('a container that has exited, or that the operator has stopped, is no failure', async () => {
  const { clock, refused, running, startAgent, up } = node();
  up('db.taken-over', 'db');
  refused.set('db.taken-over', 409);
  const writers = startAgent();
  await writers.killAll();
  assert.deepEqual([await reportOf(writers), clock.pending], [['db.taken-over shop-db ended'], 0]);
  refused.set('db.taken-over', 500);
  await writers.killAll();
  running.delete('db.taken-over');
  await writers.killAll();
  assert.deepEqual(await reportOf(writers), ['db.taken-over shop-db ended']);
});

test("if one service can't be inspected, the writer beside another one is killed, and the agent retries", async () => {
  const { clock, others, refused, startAgent, up } = node();
  for (const name of ['db', 'web']) up(`${name}.taken-over`, name);
  refused.set('db', 500);
  await startAgent().killAll();
  assert.deepEqual([others(), clock.pending], [['db.taken-over'], 1]);
});

test('a recreated container is killed only if its project and service were taken over, and it has the same data', async () => {
  const { others, startAgent, up } = node();
  const containers = [{ service: 'shop-db' }];
  await startAgent().noteTakeover(containers, [{ project: 'my_shop', service: 'db', successor: 'shop-db' }]);
  up('recreated', 'db');
  up('other-project', 'db', { project: 'blog' });
  up('other-service', 'web');
  up('other-data', 'db', { volume: 'copy' });
  const writers = startAgent();
  await writers.killAll();
  assert.deepEqual(others(), ['other-project', 'other-service', 'other-data']);
  await writers.noteTakeover(containers, []);
  up('handed-back', 'db');
  await writers.killAll();
  assert.deepEqual(await reportOf(writers), ['recreated shop-db ended']);
});
