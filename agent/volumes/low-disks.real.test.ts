// Real file systems that run out of space and of inodes. Needs root.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { findLowDisks, noteTarget } from './low-disks.ts';

test('a pool, a bind mount and a directory target are low before they run out of space or inodes', async (t) => {
  const scratch = await createScratch('low-disks');
  const script = 'mount -t tmpfs -o size=1m,nr_inodes=100 test "$1" && echo mounted && read -r _';
  mkdirSync(`${scratch.dir}/disk`);
  const namespace = spawn('unshare', ['--mount', 'sh', '-c', script, 'sh', `${scratch.dir}/disk`]);
  t.after(() => {
    namespace.kill();
    return scratch.close();
  });
  await once(namespace.stdout, 'data');
  const path = `/proc/${namespace.pid}/root${scratch.dir}/disk`;
  const low = async (pools: Record<string, string>, bindMounts: string[]) =>
    (await findLowDisks({ data_dir: scratch.dir, pools }, bindMounts)).filter((disk) => disk.path === path);

  writeFileSync(`${path}/large`, Buffer.alloc(800_000));
  assert.deepEqual(await low({ fast: path }, []), []);
  writeFileSync(`${path}/large`, Buffer.alloc(960_000));
  assert.deepEqual(await low({ fast: path }, []), [{ path, resource: 'space' }]);
  assert.deepEqual(await low({ fast: path }, [path, '/missing']), [{ path, resource: 'space' }]);

  rmSync(`${path}/large`);
  for (let file = 0; file < 92; file++) writeFileSync(`${path}/${file}`, '');
  assert.deepEqual(await low({}, [path]), [{ path, resource: 'inodes' }]);
  await noteTarget(scratch.dir, { target: 'usb', storage: { type: 'directory', location: path }, path: 'db/0' });
  assert.deepEqual(await low({}, []), [{ path, resource: 'inodes', target: 'usb' }]);
});
