import assert from 'node:assert/strict';
import { link, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createFirewall, overwrite } from './nft.ts';

test('the hosts file is overwritten in place, with a shorter text too, and leaves no copy', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'hosts-'));
  t.after(() => rm(dir, { recursive: true }));
  const path = join(dir, 'hosts');
  const same = join(dir, 'same');
  await writeFile(path, 'a long text\n');
  await link(path, same);
  for (const text of ['short\n', 'a much longer text\n']) {
    await overwrite(path, text);
    assert.equal(await readFile(same, 'utf8'), text);
  }
  assert.deepEqual((await readdir(dir)).sort(), ['hosts', 'same']);
});

test('a file that cannot be copied keeps its content', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'hosts-'));
  t.after(() => rm(dir, { recursive: true }));
  await writeFile(join(dir, 'hosts'), '127.0.0.1 localhost\n');
  // Like /dev/full: opens, and refuses all content.
  await symlink('/dev/full', join(dir, 'hosts.photoncloud'));
  await assert.rejects(overwrite(join(dir, 'hosts'), 'new'), { code: 'ENOSPC' });
  assert.equal(await readFile(join(dir, 'hosts'), 'utf8'), '127.0.0.1 localhost\n');
});

test('the resolv.conf of containers stays the same file, which any user can read; a directory in its place is replaced', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'resolv-'));
  const umask = process.umask(0o077);
  t.after(() => (process.umask(umask), rm(dir, { recursive: true })));
  const filter = createFirewall('unused');
  const path = join(dir, 'resolv.conf');
  await mkdir(path);
  assert.equal(await filter.readResolvConf(path), undefined);
  const files = new Set<string>();
  for (const text of ['nameserver 10.211.0.1\noptions ndots:0\n', 'nameserver 10.9.0.1\n']) {
    await filter.writeResolvConf(path, text);
    assert.equal(await filter.readResolvConf(path), text);
    const { ino, mode } = await stat(path);
    files.add(`${ino} ${(mode & 0o777).toString(8)}`);
  }
  assert.match([...files].join(), /^\d+ 644$/);
});
