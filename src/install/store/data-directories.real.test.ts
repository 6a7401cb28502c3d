// The directory of a store as a mount point. Each script runs in a mount namespace of its own.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { runProgram } from '#platform/system/exec.ts';

const mount = 'mount -t tmpfs tmpfs "$DIR"; mkdir "$DIR/lost+found"';
const prelude = `
  import * as data from '${import.meta.resolve('./data-directories.ts')}';
  const dir = process.env.DIR;
  const write = (name) => fs.promises.writeFile(path.join(dir, name), '');
  const print = (value) => console.log(JSON.stringify(value));
  const list = () => print(fs.readdirSync(dir, { recursive: true }).map((name) => name.replace(/\\d+/, 'N')).sort());`;

/** Runs a module after a shell script, and returns the values that it has printed. */
async function run(t: TestContext, setup: string, code: string): Promise<unknown[]> {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-mount-'));
  t.after(() => rm(dir, { recursive: true, force: true }));
  const node = [process.execPath, '--input-type=module', '-e', prelude + code];
  const output = await runProgram('unshare', ['--mount', 'sh', '-ec', `${setup}; exec "$@"`, 'sh', ...node], {
    env: { DIR: dir },
  });
  const lines = output.trim().split('\n');
  return lines.map((line) => JSON.parse(line) as unknown);
}

test('a new file system has no store, and a store there is complete only after a run has succeeded', async (t) => {
  const printed = await run(
    t,
    mount,
    `print(await data.hasCompleteStore(dir));
    await data.createStore('.restoring', () => write('half').then(() => Promise.reject()), dir).catch(() => {});
    print(await data.hasCompleteStore(dir));
    await data.createStore('.creating', () => write('whole'), dir);
    print(await data.hasCompleteStore(dir));
    list();`,
  );
  assert.deepEqual(printed, [false, false, true, ['lost+found', 'whole']]);
});

test('a complete store in a mount point is set aside there, and no later run deletes it', async (t) => {
  const printed = await run(
    t,
    mount,
    `await write('first');
    await data.createStore('.creating', () => Promise.reject(), dir).catch(() => {});
    await data.createStore('.creating', () => write('second'), dir);
    await data.setAside(dir, 'before-restore');
    print(await data.hasCompleteStore(dir));
    list();`,
  );
  assert.deepEqual(printed, [
    false,
    ['before-restore-N', 'before-restore-N/second', 'lost+found', 'old-N', 'old-N/first'],
  ]);
});

test('a purge empties a mount point, but fails at a mount below it, whose files stay', async (t) => {
  const purge = `await write('data'); print(await data.deletePaths([dir]).then(() => 'done', () => 'failed')); list();`;
  assert.deepEqual(await run(t, mount, purge), ['done', []]);
  const foreign = `${mount}; mkdir "$DIR/nas"; mount -t tmpfs tmpfs "$DIR/nas"; touch "$DIR/nas/photo"`;
  assert.deepEqual(await run(t, foreign, purge), ['failed', ['nas', 'nas/photo']]);
});
