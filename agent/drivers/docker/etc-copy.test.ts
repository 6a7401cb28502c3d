// e2e/machines/attacks/grants/user-files.real.test.ts has the containers themselves.
import assert from 'node:assert/strict';
import {
  chmod,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { type TestContext, test } from 'node:test';
import { replaceDirectories } from './etc-copy.ts';

async function scratch(t: TestContext): Promise<string> {
  const directory = await mkdtemp(`${tmpdir()}/etc-copy-`);
  t.after(() => rm(directory, { recursive: true }));
  return directory;
}

test('after its directories are replaced, a copy of /etc has its files, and an open directory is no part of it', async (t) => {
  const volume = await scratch(t);
  const copy = `${volume}/_data`;
  const oddName = Buffer.from(`${copy}/\xff`, 'latin1');
  await mkdir(`${copy}/app`, { recursive: true });
  await chmod(`${copy}/app`, 0o1770);
  await writeFile(`${copy}/app/settings`, 'changed by the app');
  await writeFile(oddName, 'odd');
  await symlink(volume, `${copy}/outside`);
  await mkdir(`${copy}.next/of-an-interrupted-start`, { recursive: true });
  await using top = await open(copy);
  await using inner = await open(`${copy}/app`);

  await replaceDirectories(copy);

  for (const { fd } of [top, inner]) await assert.rejects(symlink('/proc', `/proc/self/fd/${fd}/target`));
  assert.equal(await readFile(`${copy}/app/settings`, 'utf8'), 'changed by the app');
  assert.equal(await readFile(oddName, 'utf8'), 'odd');
  assert.equal(await readlink(`${copy}/outside`), volume);
  assert.equal((await stat(`${copy}/app`)).mode & 0o7777, 0o1770);
  assert.equal((await readdir(copy)).length, 3);
  assert.deepEqual(await readdir(volume), ['_data']);
});
