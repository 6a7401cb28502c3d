import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs, { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { systemClock } from '#platform/time/clock.ts';
import { BuildFiles } from './build-files.ts';

test('a full disk fails the commit only if its build has filled it', async (t) => {
  const [root, gibibyte] = [mkdtempSync(join(tmpdir(), 'builds-')), 1024 ** 3];
  let isFull = (): boolean => false;
  t.mock.method(fs.promises, 'chown', async () => undefined);
  t.mock.method(fs.promises, 'statfs', async () => ({ bavail: isFull() ? 1 : 10, bsize: gibibyte, files: 0 }));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    rmSync(root, { recursive: true });
  });
  const build = (fills: (work: string) => boolean) =>
    new BuildFiles(root, 20 * gibibyte, systemClock).use(
      'shop',
      t.signal,
      async ({ work }, signal) => {
        isFull = () => fills(work);
        await once(signal, 'abort');
        signal.throwIfAborted();
      },
      async () => undefined,
    );
  await assert.rejects(build(existsSync), { code: 'process_failed', message: /less than 2 GiB free/ });
  isFull = () => false;
  const byApp = (): boolean => true;
  await assert.rejects(build(byApp), { code: 'disk_full' });
});
