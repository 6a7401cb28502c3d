// Identities of copies on a real disk.
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { StartedCopies } from './copy-ids.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { isSameCopy } from '#plan/volumes/copy-ids.ts';
import type { Log } from '#platform/ports.ts';
import { copyFinder, identityBeside, replaceIfMissing } from './find-copy.ts';

/** /tmp may be in memory. */
function scratch(t: TestContext): string {
  const root = mkdtempSync('/var/tmp/photoncloud-copies-');
  t.after(() => rmSync(root, { recursive: true }));
  return root;
}

test('a named volume stays empty, keeps its identity on another disk, and loses it with its directory', async (t) => {
  const root = scratch(t);
  const directory = `${root}/db/_data`;
  mkdirSync(directory, { recursive: true });
  const id = await identityBeside(directory, true);
  assert.deepEqual([readdirSync(directory), await identityBeside(directory, true)], [[], id]);
  cpSync(`${root}/db`, `${root}/moved`, { recursive: true });
  assert.equal(await identityBeside(`${root}/moved/_data`, false), id);
  rmSync(directory, { recursive: true });
  assert.equal(await identityBeside(directory, false), undefined);
  await replaceIfMissing(directory);
  assert.equal(await identityBeside(directory, false), 'new');
});

test('a directory of the machine is found even if it is empty; another one only with files, on the same machine', async (t) => {
  const path = `${scratch(t)}/data`;
  mkdirSync(path);
  const { id } = (await copyFinder(undefined, 'one')(path, true)) ?? assert.fail();
  const isFound = async (machine = 'one') => isSameCopy(id, await copyFinder(undefined, machine)(path, false));
  assert.deepEqual([await isFound(), await isFound('reinstalled')], [true, true]);
  renameSync(path, `${path}.old`);
  assert.equal(await isFound(), false);
  mkdirSync(`${path}/sub`, { recursive: true });
  writeFileSync(`${path}/.gitignore`, '*');
  assert.equal(await isFound(), false);
  writeFileSync(`${path}/sub/row`, 'row');
  assert.deepEqual([await isFound(), await isFound('reinstalled')], [true, false]);
});

for (const [kind, file] of [
  ['directory', 'PG_VERSION'],
  ['named volume', 'PG_VERSION'],
  ['directory', 'app.db'],
])
  test(`a ${kind} in which the app creates ${file} is missing once it is emptied`, async (t) => {
    const path = `${scratch(t)}/_data`;
    const source = kind === 'directory' ? path : 'db';
    mkdirSync(`${path}/18/docker`, { recursive: true });
    const list = async () => [{ name: 'db', isOwn: true, path }];
    const find = copyFinder(
      {
        list,
        identityOf: (_, identifies) => identityBeside(path, identifies),
        withData: async () => [],
        remove: async () => false,
      },
      'one',
    );
    const events = new EventEmitter();
    const started = new StartedCopies({ find, log: {} as Log, onFound: () => void events.emit('found') });
    const assignment = { run: { volumes: [{ source, target: '/data' }] } };
    const work = [
      { name: 'db', assignment, unit: { known: true, value: { state: 'running', startedAt: 1 } } },
    ] as unknown as LocalInstance[];
    const idAt = async (ms: number): Promise<string> => {
      started.follow(work, ms);
      await once(events, 'found');
      return started.follow(work, ms).get('db')?.[source] ?? assert.fail();
    };
    writeFileSync(`${path}/18/Thumbs.db`, 'previews');
    const asSpool = await idAt(0);
    writeFileSync(`${path}/18/docker/${file}`, '18');
    const asDatabase = await idAt(5000);
    assert.equal(isSameCopy(asDatabase, await find(source, false)), true);
    rmSync(`${path}/18`, { recursive: true });
    const emptied = await find(source, false);
    assert.deepEqual([isSameCopy(asSpool, emptied), isSameCopy(asDatabase, emptied)], [true, false]);
  });

test('below /tmp, which a boot may empty, only a directory of a stack gets an identity', () => {
  const started = new StartedCopies({ find: async () => undefined, log: {} as Log, onFound: () => undefined });
  const volumes = [
    { source: '/tmp/shop/pgdata', origin: 'shop:./pgdata' },
    { source: '/tmp/transcode' },
    { source: '/tmp/.X11-unix' },
  ];
  const work = [
    { name: 'db', assignment: { run: { volumes } }, unit: { known: true, value: { state: 'running', startedAt: 1 } } },
  ];
  assert.deepEqual(Object.keys(started.follow(work as unknown as LocalInstance[], 0).get('db') ?? {}), [
    '/tmp/shop/pgdata',
  ]);
});
