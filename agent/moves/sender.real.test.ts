// Needs root and rsync.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { embed } from '#model/core/embed.ts';
import { ownDirectory } from '#testing/owned.ts';

const sender = embed(import.meta, './sender.sh');

test('the sender sees its volume, and no data in /usr/local', async (t) => {
  const directory = await ownDirectory('run', 'sender');
  t.after(() => rmSync(directory, { recursive: true }));
  for (const name of ['root', 'volume']) mkdirSync(`${directory}/${name}`);
  writeFileSync(`${directory}/volume/file`, '');

  const list = (path: string): string[] => {
    const root = `${directory}/root`;
    const rsync = ['chroot', root, 'env', '-C', '/volume', 'rsync', '--list-only', path];
    const args = ['--mount', 'sh', '-c', sender, 'sh', root, ...rsync];
    const output = execFileSync('unshare', args, { cwd: `${directory}/volume`, encoding: 'utf8' });
    return output.match(/\S+$/gm) ?? [];
  };
  assert.deepEqual(list('./'), ['.', 'file']);
  assert.notDeepEqual(readdirSync('/usr/local'), []);
  assert.deepEqual(list('/usr/local/'), ['.']);
});
