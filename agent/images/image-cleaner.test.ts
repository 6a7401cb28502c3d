// The agent removes old images from a simulated engine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Event } from '#model/core/generated.ts';
import { keyOf, reportsPrefix } from '#model/core/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { type Bed, cluster, configOf, withBed } from '#agent/testing/testbed.ts';
import { ImageCleaner, type ImageCleanerOptions } from './image-cleaner.ts';
import { PushedImages } from './pushed-images.ts';

const dayMs = 86_400_000;
const searchMs = 5 * 60_000;
const old = 'example/old:1';
const usual = 'example/app:1';

const images = (bed: Bed): string[] => [...bed.host.docker.images].sort();

/** Runs an instance of an image that the node does not have, until the instance is gone. */
async function useOnce(bed: Bed, id: string, image: string): Promise<void> {
  await bed.assign(id, { run: { driver: 'docker', image } });
  await bed.untilState(id, 'ready');
  await bed.desire(id, 'draining');
  await bed.untilState(id, 'gone');
  await bed.delete(keyOf(cluster, 'assignment', 'node-1', 'web', id), keyOf(cluster, 'instance', 'web', id));
}

async function withOldImage(scenario: (bed: Bed) => Promise<void>, config: Partial<AgentConfig> = {}): Promise<void> {
  await withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.run('node-1', config);
    await useOnce(bed, 'web-0', old);
    assert.deepEqual(images(bed), [usual, old]);
    await scenario(bed);
  });
}

test('a jump of the clock removes no image', () =>
  withOldImage(async (bed) => {
    bed.clock.jumpWall(70 * dayMs);
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual, old]);
  }));

test('an image goes a week after its last container, even after a restart of the agent, and an event has its size', () =>
  withOldImage(async (bed) => {
    bed.clock.skip(6.9 * dayMs);
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual, old]);
    bed.runs[0]?.life.end();
    bed.clock.skip(dayMs / 2);
    bed.run();
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual], 'the agent has not pulled the other one');
    const { kvs } = await bed.hand.list(`${reportsPrefix(cluster, 'node-1')}events/`);
    const events = kvs.map(({ value }) => JSON.parse(value) as Event);
    assert.deepEqual(events.find(({ reason }) => reason === 'image_removed')?.details, { image: old, megabytes: 100 });
    await useOnce(bed, 'web-1', old);
    assert.deepEqual(images(bed), [usual, old], 'the next instance pulls it again');
  }));

test('an image stays while the cluster needs it, or while no controller knows that', () =>
  withOldImage(async (bed) => {
    bed.clock.skip(8 * dayMs);
    bed.authority.neededImages.add(old);
    await bed.clock.advance(2 * searchMs);
    bed.host.gate.plan('signer.neededImages', { kind: 'fail' }, 2);
    bed.authority.neededImages.clear();
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual, old]);
    await bed.clock.advance(searchMs);
    assert.deepEqual(images(bed), [usual]);
  }));

test('an image that a service names by its id stays', () =>
  withOldImage(async (bed) => {
    const stored = await bed.host
      .ports({ clusterId: cluster, nodeId: 'x', dataDir: '/x' })
      .engines.docker.images.list();
    bed.authority.neededImages.add(stored.find(({ names }) => names.includes(old))?.id ?? '');
    bed.clock.skip(8 * dayMs);
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual, old]);
  }));

test('an image that a container of another cluster has used stays for ever', () =>
  withOldImage(async (bed) => {
    const { engines, life } = bed.host.ports({ clusterId: 'other', nodeId: 'node-1', dataDir: '/other' });
    const { docker } = engines;
    const labels = { cluster: 'other', node: 'node-1', service: 'web', instance: 'x', revision: 'r' };
    const spec = { labels, image: old, env: {}, volumes: [], stopSignal: 'SIGTERM' };
    const sandbox = { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false };
    const id = await docker.create({ ...spec, sandbox });
    await bed.clock.advance(2 * searchMs);
    await docker.remove(id);
    life.end();
    bed.clock.skip(30 * dayMs);
    await bed.clock.advance(2 * searchMs);
    assert.deepEqual(images(bed), [usual, old]);
  }));

test('on a full disk, images go after an hour, one in five minutes, and never while an instance starts', () =>
  withOldImage(async (bed) => {
    await useOnce(bed, 'web-1', 'example/old:2');
    bed.engineDisk = { path: '/var/lib/docker', used_bytes: 95, free_bytes: 5 };
    await bed.clock.advance(2 * searchMs);
    assert.equal(images(bed).length, 3, 'the images were just pulled');
    bed.host.docker.pullMs = 2 * searchMs;
    await bed.assign('web-2', { run: { driver: 'docker', image: 'example/new:1' } });
    bed.clock.skip(dayMs / 12);
    await bed.clock.advance(1.5 * searchMs);
    assert.equal(images(bed).length, 3, 'the agent pulls an image');
    await bed.untilState('web-2', 'ready', 4 * searchMs);
    const counts: number[] = [];
    for (let at = 0; at < 4; at++) {
      await bed.clock.advance(searchMs);
      counts.push(images(bed).length);
    }
    assert.deepEqual(counts.at(-1), 2);
    assert.ok(counts.includes(3), `not all at once: ${counts.join()}`);
    assert.deepEqual(images(bed), [usual, 'example/new:1']);
  }));

test('with images.remove = false, the agent removes none', () =>
  withOldImage(
    async (bed) => {
      bed.clock.skip(30 * dayMs);
      await bed.clock.advance(2 * searchMs);
      assert.deepEqual(images(bed), [usual, old]);
    },
    { images: { ...configOf('x').images, remove: false } },
  ));

test('a pushed image that the state file lacks is kept like a new one, and another push ends its removal', () =>
  withBed(async ({ clock, host }) => {
    const ports = host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: '/data' });
    const id = `sha256:${'1'.repeat(64)}`;
    const list = async () => [{ id, names: ['pushed:1'], sizeBytes: 1, usedBy: 'none', isPushed: true }];
    const files = { write: async () => undefined };
    const engines = { docker: { ...ports.engines.docker, images: { list } } };
    const signer = { neededImages: async () => [] };
    const interfaces = {
      clock,
      engines,
      files,
      log: silentLog,
      signer,
    } as unknown as ImageCleanerOptions['interfaces'];
    const cleaner = new ImageCleaner({
      interfaces,
      settings: configOf('node-1').images,
      path: '/images',
      onFound: () => undefined,
    });
    const store = { listPushed: async () => [id], load: async () => undefined, adopt: async () => undefined };
    const pushed = new PushedImages({
      clock,
      log: silentLog,
      store,
      disk: async () => undefined,
      report: async () => undefined,
    });
    const part = pushed.part({ cleaner, onChange: () => undefined });
    await part.start?.();
    await part.follow?.(undefined as never);
    const offered = async (afterMs = searchMs): Promise<string | undefined> => {
      await clock.advance(afterMs);
      cleaner.view(true);
      await clock.advance(1);
      return cleaner.view(true).unusedImage?.id;
    };
    assert.equal(await offered(), undefined);
    clock.skip(8 * dayMs);
    assert.equal(await offered(), id);
    // After the removal of a pushed image the next search comes early, but not if that removal fails again.
    for (const expected of [id, undefined]) {
      cleaner.take();
      assert.equal(await offered(15_000), expected);
    }
    assert.equal(await offered(), id);
    await pushed.keep(id);
    assert.equal(cleaner.view(true).unusedImage, undefined);
  }));

test("another stack must pull an image that a stack's login has pulled, even after a logout and a restart of the agent", () =>
  withBed(async (bed) => {
    const image = 'registry.example/team/shop:1';
    const login = { username: 'anna', password: 'sesame' };
    const start = async (id: string, stack: string): Promise<string | undefined> => {
      await bed.assign(id, { stack, run: { driver: 'docker', image } });
      await bed.clock.advance(10_000);
      const instance = await bed.instance(id);
      return instance?.started ? 'started' : instance?.reason_code;
    };
    bed.host.docker.privateImages.add(image);
    await bed.cluster('node-1');
    bed.run();
    bed.askLogin = () => Promise.resolve({ login, stack: 'shop' });
    assert.equal(await start('web-0', 'shop'), 'started');
    bed.askLogin = () => Promise.resolve({});
    assert.equal(await start('web-1', 'blog'), 'image_missing');
    bed.runs[0]?.life.end();
    bed.run();
    assert.equal(await start('web-2', 'blog'), 'image_missing');
    assert.equal(await start('web-3', 'shop'), 'started');
    bed.askLogin = () => Promise.resolve({ login });
    assert.equal(await start('web-4', 'blog'), 'started', 'the login for all stacks opens it');
  }));
