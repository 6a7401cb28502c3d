import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { readPlatform } from './platform.ts';

test('the platform has the system and the devices for apps; too many devices are unknown', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'platform-'));
  t.after(() => rm(root, { recursive: true }));
  for (const directory of ['etc', 'dev/dri']) await mkdir(join(root, directory), { recursive: true });
  await writeFile(join(root, 'etc/os-release'), 'VERSION_ID="24.04"\nID_LIKE=debian\nID=ubuntu\n');
  for (const name of ['sda', 'nvidia0', 'dri/renderD128']) await writeFile(join(root, 'dev', name), '');
  const arch = process.arch === 'x64' ? 'amd64' : process.arch;
  assert.deepEqual(await readPlatform(root), {
    arch,
    system: 'ubuntu 24.04',
    devices: ['/dev/dri/renderD128', '/dev/nvidia0'],
  });
  for (let at = 0; at < 64; at++) await writeFile(join(root, `dev/video${at}`), '');
  assert.deepEqual(await readPlatform(root), { arch, system: 'ubuntu 24.04' });
});
