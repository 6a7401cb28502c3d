import assert from 'node:assert/strict';
import { lstatSync, mkdtempSync, readFileSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { runProgram } from './exec.ts';
import { addShortLink, removeShortLinkScript } from './release.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-short-'));
after(() => rmSync(directory, { recursive: true }));

const linkNamed = (name: string) => ({ path: join(directory, name), target: '/opt/ours/photoncloud-ctl' });

test('the short name is created once, and removed', async () => {
  const link = linkNamed('free');
  for (let round = 0; round < 2; round++) await addShortLink(link);
  assert.equal(readlinkSync(link.path), link.target);
  for (let round = 0; round < 2; round++) await runProgram('sh', ['-ec', removeShortLinkScript(link)]);
  assert.equal(lstatSync(link.path, { throwIfNoEntry: false }), undefined);
});

test("another program's file or symlink with the short name is neither replaced nor removed", async () => {
  const file = linkNamed('file');
  const symlink = linkNamed('symlink');
  writeFileSync(file.path, 'theirs');
  symlinkSync('/opt/theirs/missing', symlink.path);
  for (const link of [file, symlink]) {
    await addShortLink(link);
    await runProgram('sh', ['-ec', removeShortLinkScript(link)]);
  }
  assert.deepEqual([readFileSync(file.path, 'utf8'), readlinkSync(symlink.path)], ['theirs', '/opt/theirs/missing']);
});
