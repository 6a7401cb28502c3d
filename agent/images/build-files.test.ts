import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs, { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { systemClock } from '#platform/time/clock.ts';
import { BuildFiles } from './build-files.ts';

const mebibyte = 1024 ** 2;

/** Returns the files of a builder with a limit of 1 MiB, on a disk of 10 GiB that loses `disk.lost` MiB. */
function open(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'builds-'));
  const disk = { lost: 0 };
  t.mock.method(fs.promises, 'chown', async () => undefined);
  t.mock.method(fs.promises, 'statfs', async () => ({ bavail: 10_240 - disk.lost, bsize: mebibyte, files: 0 }));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
    rmSync(root, { recursive: true });
  });
  const files = new BuildFiles(root, mebibyte, systemClock);
  const build = (stack: string, work: (cache: string, signal: AbortSignal) => Promise<unknown>) =>
    files.use(
      stack,
      t.signal,
      async ({ cache }, signal) => {
        await work(cache, signal);
        throw signal.reason ?? new Error('ended');
      },
      async () => undefined,
    );
  return { build, disk, files, root };
}

test('a full disk fails the commit only if the files of its build have used the limit', async (t) => {
  const { build, disk } = open(t);
  const fill = (own: number, lost: number) =>
    build('shop', async (cache, signal) => {
      writeFileSync(join(cache, 'layer'), Buffer.alloc(own * mebibyte, 1));
      disk.lost = lost;
      await once(signal, 'abort');
      // An app can return the space at once, as a stopped build does.
      disk.lost = 0;
    });
  await assert.rejects(fill(2, 2), { code: 'process_failed', message: /limit of 1 MiB/ });
  await assert.rejects(fill(0, 2), { code: 'disk_full' });
  await assert.rejects(fill(0, 9000), { code: 'disk_full' });
});

test('room is made with the caches that no build uses', async (t) => {
  const { build, files, root } = open(t);
  const cached = (): boolean[] => ['blog', 'shop'].map((stack) => existsSync(join(root, stack, 'cache')));
  const write = async (cache: string): Promise<void> => writeFileSync(join(cache, 'layer'), 'rows');
  await assert.rejects(build('blog', write), /ended/);
  assert.deepEqual(cached(), [true, false]);
  const during = async (cache: string): Promise<void> => {
    await write(cache);
    await files.removeIdleCaches();
    assert.deepEqual(cached(), [false, true]);
  };
  await assert.rejects(build('shop', during), /ended/);
});
