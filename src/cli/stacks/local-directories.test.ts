import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { isMissing } from './local-directories.ts';

test('a path on a disk that is not mounted does not count as missing, also behind a link', async (t) => {
  const top = mkdtempSync(join(tmpdir(), 'photoncloud-disks-'));
  t.after(() => rmSync(top, { recursive: true }));
  mkdirSync(join(top, 'disk'));
  symlinkSync('disk', join(top, 'to-disk'));
  symlinkSync('disk/shop', join(top, 'to-shop'));
  writeFileSync(join(top, 'fstab'), `/dev/sdb ${top}/disk ext4 nofail\n`);
  const paths = ['shop/data', 'fstab', 'disk/shop/data', 'to-disk/shop/data', 'to-shop/data'];
  const found = await Promise.all(paths.map((path) => isMissing(join(top, path), join(top, 'fstab'))));
  assert.deepEqual(found, [true, false, false, false, false]);
});
