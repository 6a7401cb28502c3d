// The tasks `receive` and `revert` on real directories, with an engine that keeps each volume in one.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import fs, { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { VolumeOrder } from '#model/core/generated.ts';
import type { VolumeDirectories } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Scratch } from '#agent/backups/scratch.ts';
import { Copies } from '#agent/volumes/orders/copies.ts';
import { Marks } from '#agent/volumes/orders/marks.ts';
import { Receiver, type ReceiverOptions } from './receive.ts';
import { revertHandler } from './revert.ts';

async function setUp(t: TestContext) {
  const root = await mkdtemp(join(tmpdir(), 'photoncloud-receive-'));
  const path = process.env['PATH'];
  t.after(async () => {
    process.env['PATH'] = path;
    t.mock.restoreAll();
    syncBuiltinESMExports();
    await rm(root, { recursive: true });
  });
  await writeFile(join(root, 'rsync'), '', { mode: 0o755 });
  process.env['PATH'] = `${root}:${path}`;
  const directoryOf = (name: string): string => join(root, 'volumes', name);
  /** The pool of each volume that the engine knows. */
  const pools = new Map<string, string | undefined>();
  const unwritten = new Set<string>();
  const named: VolumeDirectories = {
    list: async () => [...pools].map(([name, pool]) => ({ name, isOwn: true, ...(pool && { pool }) })),
    withData: async (isSelected) => [...pools.keys()].filter((name) => isSelected(name) && !unwritten.has(name)),
    create: async (name, pool) => {
      if (!pools.has(name)) pools.set(name, pool);
      await mkdir(directoryOf(name), { recursive: true });
    },
    adopt: async (name) => void (existsSync(directoryOf(name)) && !pools.has(name) && pools.set(name, undefined)),
    directoryOf: async (name) => (pools.has(name) ? directoryOf(name) : undefined),
    remove: (name) => rm(directoryOf(name), { recursive: true, force: true }).then(() => pools.delete(name)),
  };
  const marks = new Marks(diskFiles, join(root, 'marks'), () => undefined);
  const tools = {
    marks,
    usersOf: () => [],
    grantOf: () => undefined,
    orderOf: () => undefined,
    pullImage: async () => undefined,
  };
  const copies = new Copies({ ...tools, named, clock: new SimulatedClock(), ceiling: undefined, isRoot: true });
  const options: Partial<ReceiverOptions> = {
    ...tools,
    copies,
    scratch: new Scratch(copies, marks, named),
    servesApi: true,
  };
  const handlers = { receive: new Receiver(options as ReceiverOptions), revert: revertHandler(copies, marks) };
  return {
    marks,
    pools,
    unwritten,
    run: (task: keyof typeof handlers, sources: string[], more: Partial<VolumeOrder> = {}) => {
      const volumes = sources.map((source) => ({ source, service: 'db' }));
      const order: VolumeOrder = {
        node_id: 'b',
        order_id: 'new',
        owner: 'move/db/new',
        task,
        step: 'prepare',
        volumes,
        ...more,
      };
      return handlers[task].run({ order, signal: t.signal, report: () => undefined });
    },
    fill: async (source: string, state?: 'incoming' | 'outdated'): Promise<void> => {
      await named.create(source);
      await writeFile(join(directoryOf(source), 'file'), source);
      if (state) await marks.set({ source, state, order: 'old' });
    },
    /** Each volume, with the content of its file. */
    contents: async (): Promise<string> => {
      const read = (name: string): Promise<string> => readFile(join(directoryOf(name), 'file'), 'utf8').catch(() => '');
      const names = (await readdir(directoryOf(''))).sort();
      return (await Promise.all(names.map(async (name) => `${name.replace(/-\d.*/, '')}=${await read(name)}`))).join(
        ' ',
      );
    },
    /** Gives each volume a disk of the same type and size, with these free bytes. */
    setDisks: (diskOf: (name: string) => { dev: number; free: number }): void => {
      const find = (directory: string) => diskOf(directory.split('/').at(-1) ?? '');
      t.mock.method(fs, 'stat', async (directory: string) => ({ dev: find(directory).dev }));
      t.mock.method(fs, 'statfs', async (directory: string) => ({
        type: 1,
        blocks: 1000,
        bsize: 1,
        bavail: find(directory).free,
      }));
      syncBuiltinESMExports();
    },
  };
}

test('a volume with data and without a mark is refused, and nothing is set aside', async (t) => {
  const { contents, fill, marks, run } = await setUp(t);
  await fill('a', 'outdated');
  await fill('data');
  await assert.rejects(run('receive', ['a', 'data']), { code: 'conflict', next: /volume delete data --node b$/ });
  await run('receive', ['a', 'data'], { step: 'abort' });
  assert.deepEqual([await contents(), marks.get('data')], ['a=a data=data', undefined]);
});

test('a volume that Docker has forgotten in its pool counts as data', async (t) => {
  const { contents, fill, pools, run } = await setUp(t);
  await fill('data');
  pools.clear();
  await assert.rejects(run('receive', ['data']), /has other data/);
  assert.equal(await contents(), 'data=data');
});

test('an outdated copy, and a volume with only the files of an image, are set aside', async (t) => {
  const { contents, fill, marks, run, unwritten } = await setUp(t);
  await fill('a', 'outdated');
  await fill('b');
  unwritten.add('b');
  await run('receive', ['a', 'b']);
  assert.equal(await contents(), 'a= a.outdated=a b= b.outdated=b');
  assert.deepEqual([marks.get('a')?.state, marks.list().length], ['incoming', 4]);
});

test('without room in the new pool, the outdated copy keeps its name', async (t) => {
  const { contents, fill, marks, pools, run, setDisks } = await setUp(t);
  await fill('data', 'outdated');
  setDisks((name) => (pools.get(name) === 'fast' ? { dev: 1, free: 200 } : { dev: 2, free: 1000 }));
  const volumes = [{ source: 'data', service: 'db', pool: 'fast' }];
  await assert.rejects(run('receive', [], { volumes, needed_bytes: 500 }), { code: 'disk_full' });
  await run('receive', ['data'], { step: 'abort' });
  assert.deepEqual(
    [await contents(), marks.list()],
    ['data=data', [{ source: 'data', state: 'outdated', order: 'old' }]],
  );
});

test('two disks of the same type and size both count, and one disk counts once', async (t) => {
  const { run, setDisks } = await setUp(t);
  setDisks((name) => ({ dev: name === 'other' ? 2 : 1, free: 600 }));
  await run('receive', ['a', 'other'], { needed_bytes: 800 });
  await assert.rejects(run('receive', ['a', 'b'], { needed_bytes: 800 }), { code: 'disk_full' });
});

test('a revert needs an outdated copy of each volume, and only its commit removes the marks', async (t) => {
  const { contents, fill, marks, run } = await setUp(t);
  await fill('data', 'outdated');
  await fill('part', 'incoming');
  await marks.set({ source: 'deleted', state: 'outdated', order: 'old' });
  await assert.rejects(run('revert', ['data', 'part']), /no outdated copy of part/);
  await assert.rejects(run('revert', ['deleted']), /no outdated copy of deleted/);
  for (const step of ['prepare', 'abort'] as const) await run('revert', ['data'], { step });
  assert.equal(marks.get('data')?.state, 'outdated');
  await run('revert', ['data', 'part'], { step: 'commit' });
  assert.deepEqual(
    [marks.get('data'), marks.get('part')?.state, await contents()],
    [undefined, 'incoming', 'data=data part=part'],
  );
});
