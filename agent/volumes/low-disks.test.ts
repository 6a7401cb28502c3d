import assert from 'node:assert/strict';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { installPaths } from '#model/install/installation.ts';
import { findLowDisks } from './low-disks.ts';

test('a read-only image of the system has no free space, but is not low', async (t) => {
  const [image, disk] = [installPaths.current, '/full'];
  const figuresOf = (free: number) => ({ blocks: 100, bfree: free, bavail: free, files: 100, ffree: free });
  t.mock.method(fs, 'statfs', async (path: string) => figuresOf([image, disk].includes(path) ? 0 : 50));
  t.mock.method(fs, 'stat', async (path: string) => ({ dev: path === image ? 1 : 2 }));
  t.mock.method(fs, 'access', async (path: string) => {
    if (path.endsWith(image)) throw Object.assign(new Error('read-only file system'), { code: 'EROFS' });
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });

  assert.deepEqual(await findLowDisks({ data_dir: '/nonexistent' }, [disk]), [{ path: disk, resource: 'space' }]);
});
