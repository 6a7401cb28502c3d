// The leader asks registries for the images of new revisions.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { PhotonError } from '#model/core/errors.ts';
import type { Assignment, ServiceRevision } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { ImageQuestion } from '#plan/core/cluster/snapshot.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Files } from '#platform/ports.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { createController } from '#controller/controller.ts';
import { ImageDigests } from './image-digests.ts';

const clusterId = 'test';
const silence = new PhotonError('timeout', 'the registry slow.example did not respond within 5 s');

const architecturesOf = (): Promise<undefined> => Promise.resolve(undefined);

test('a silent registry is asked again after a minute; until then, others and new questions do not wait for it', async () => {
  const clock = new SimulatedClock();
  const asked: string[] = [];
  const answers = {
    'slow.example': () => clock.sleep(5000).then(() => Promise.reject(silence)),
    'docker.io': () => Promise.resolve('app@d'),
  };
  const digestOf = (image: string): Promise<string> => {
    asked.push(image);
    return answers[image.startsWith('slow') ? 'slow.example' : 'docker.io']();
  };
  const digests = new ImageDigests({ clock, registries: { digestOf, architecturesOf }, onAnswer: () => undefined });
  const images = new Map([
    ['a', { image: 'slow.example/app:1' }],
    ['b', { image: 'app:1' }],
  ]);
  digests.ask(images);
  await turn();
  assert.deepEqual([...digests.answers], [['b', { digest: 'app@d' }]]);
  await clock.advance(5000);
  digests.ask(images.set('c', { image: 'slow.example/app:2' }));
  await turn();
  assert.deepEqual(digests.answers.get('a'), { problem: silence.message });
  assert.deepEqual(digests.answers.get('c'), { problem: silence.message });
  assert.deepEqual(asked, ['slow.example/app:1', 'app:1']);
  await clock.advance(60_000);
  digests.ask(new Map([['d', { image: 'slow.example/app:1' }]]));
  assert.deepEqual([...digests.answers], [], 'only the listed images have answers');
  await turn();
  assert.equal(asked.length, 3);
});

test('a stack with many slow registries does not delay the question of another stack', async () => {
  const clock = new SimulatedClock();
  const digestOf = (image: string): Promise<string> =>
    image.startsWith('slow') ? clock.sleep(4000).then(() => 'slow@d') : Promise.resolve('app@d');
  const digests = new ImageDigests({ clock, registries: { digestOf, architecturesOf }, onAnswer: () => undefined });
  const images = new Map<string, ImageQuestion>();
  for (let at = 0; at < 40; at++) images.set(`slow-${at}`, { image: `slow-${at}.example/app:1`, stack: 'eve' });
  digests.ask(images.set('web', { image: 'app:1', stack: 'shop' }));
  await turn();
  assert.deepEqual([...digests.answers.keys()], ['web']);
  await clock.until(() => digests.answers.size === images.size, 60_000, 'all answers');
});

test('a refusal is asked again after a minute, and stays while the registry is down or the login is unreadable', async () => {
  const clock = new SimulatedClock();
  const refusal = new PhotonError('image_missing', 'it requires a login', {
    facts: { registry: 'docker.io' },
    next: 'Log in',
  });
  const results = [refusal, new PhotonError('image_missing', 'it is down'), 'app@d'];
  const digestOf = (): Promise<string> => {
    const next = results.shift();
    return typeof next === 'string' ? Promise.resolve(next) : Promise.reject(next);
  };
  const digests = new ImageDigests({ clock, registries: { digestOf, architecturesOf }, onAnswer: () => undefined });
  const answerAfter = async (ms: number, question: ImageQuestion = { image: 'app:1' }) => {
    await clock.advance(ms);
    digests.ask(new Map([[question.image, question]]));
    await turn();
    return digests.answers.get(question.image);
  };
  for (const ms of [0, 59_000, 1000])
    assert.deepEqual(await answerAfter(ms), { refusal: refusal.message, advice: 'Log in' });
  assert.deepEqual(await answerAfter(60_000), { digest: 'app@d' });
  const secret = { scope: '_', name: 'registry:docker.io', version: '0'.repeat(16) };
  assert.match(
    JSON.stringify(await answerAfter(0, { image: 'app:2', secret })),
    /"refusal":"could not read the login for docker.io/,
  );
});

test('an image that its registry lacks is asked for again after a minute, and stays absent while the registry is down', async () => {
  const clock = new SimulatedClock();
  const results = [
    new PhotonError('not_found', 'no such image'),
    new PhotonError('image_missing', 'it is down'),
    'app@d',
  ];
  const digestOf = (): Promise<string> => {
    const next = results.shift();
    return typeof next === 'string' ? Promise.resolve(next) : Promise.reject(next);
  };
  const digests = new ImageDigests({ clock, registries: { digestOf, architecturesOf }, onAnswer: () => undefined });
  const absent = { problem: 'no such image', isAbsent: true };
  for (const expected of [absent, absent, { digest: 'app@d' }]) {
    digests.ask(new Map([['a', { image: 'app:1' }]]));
    await turn();
    assert.deepEqual(digests.answers.get('a'), expected);
    await clock.advance(60_000);
  }
});

test('a service starts with the digest of its tag within a second; if the registry is silent, with the tag after its limit', async () => {
  const clock = new SimulatedClock();
  const server = new MemoryStore(clock);
  const hand = server.client('hand');
  const put = (key: string, record: object) => hand.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: '2026-01-01T00:00:00Z',
    uid: 'aaaaaaaa',
  });
  await put(keyOf(clusterId, 'node', 'n'), { node_id: 'n', ip: '10.0.0.1', machine_id: 'm' });
  const session = {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  };
  await putWithLease(hand, keyOf(clusterId, 'liveness', 'n'), session);
  const files: Files = {
    read: () => Promise.resolve(undefined),
    write: () => Promise.resolve(),
    remove: () => Promise.resolve(),
    rename: () => Promise.resolve(),
    list: () => Promise.resolve([]),
  };
  const digestOf = (image: string): Promise<string> =>
    image.startsWith('slow')
      ? clock.sleep(5000).then(() => Promise.reject(silence))
      : clock.sleep(100).then(() => 'app@digest');
  const controller = await createController(
    {
      store: server.client('one'),
      clock,
      random: seededRandom(1),
      log: silentLog,
      files,
      registries: { digestOf, architecturesOf },
    },
    { clusterId, name: 'one' },
  );
  await clock.until(() => Promise.resolve(controller.leads()), 60_000, 'the lead');
  const first = async <R>(kind: Kind, ...ids: string[]): Promise<R | undefined> => {
    const { kvs } = await hand.list(prefixOf(clusterId, kind, ...ids));
    return kvs[0] && (JSON.parse(kvs[0].value) as R);
  };
  for (const [name, image, limitMs, digest, problem] of [
    ['web', 'app:1', 1000, 'app@digest', undefined],
    ['slow', 'slow.example/app:1', 6000, undefined, silence.message],
  ] as const) {
    await put(keyOf(clusterId, 'service', name), { name, ports: { http: 80 }, protocol: 'http', run: { image } });
    await clock.until(
      async () => (await first('assignment', 'n', name)) !== undefined,
      limitMs,
      `the start of ${name}`,
    );
    assert.equal((await first<Assignment>('assignment', 'n', name))?.image_digest, digest);
    const revision = await first<ServiceRevision>('revision', name);
    assert.deepEqual([revision?.image_digest, revision?.image_problem], [digest, problem]);
  }
  const closing = controller.close();
  await clock.advance(5000);
  await closing;
});

test('architectures are asked once for a digest; if that fails, the digest counts and they stay unknown', async () => {
  const asked: string[] = [];
  const registries = {
    digestOf: (image: string) => Promise.resolve(`${image}@d`),
    architecturesOf: (image: string) => {
      asked.push(image);
      return image.startsWith('app') ? Promise.resolve(['arm64']) : Promise.reject(new Error('429'));
    },
  };
  let answered = (): void => undefined;
  const digests = new ImageDigests({ clock: new SimulatedClock(), registries, onAnswer: () => answered() });
  const ask = async (key: string, image: string) => {
    await new Promise<void>((resolve) => {
      answered = resolve;
      digests.ask(new Map([[key, { image }]]));
    });
    return digests.answers.get(key);
  };
  for (const key of ['a', 'b']) assert.deepEqual(await ask(key, 'app'), { digest: 'app@d', architectures: ['arm64'] });
  assert.deepEqual(await ask('c', 'other'), { digest: 'other@d' });
  assert.deepEqual(asked, ['app@d', 'other@d']);
});
