import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import tar, { type Header } from 'tar-stream';
import { findUpload } from './uploaded-files.ts';

type Entry = Partial<Header> & { name: string; text?: string };

async function upload(t: TestContext, entries: readonly Entry[]) {
  const archive = tar.pack();
  archive.entry({ name: 'data/', type: 'directory' });
  for (const { text = '', ...header } of entries) archive.entry(header, text);
  archive.finalize();

  const directory = await mkdtempDisposable(join(tmpdir(), 'upload-'));
  t.after(() => directory.remove());
  const file = join(directory.path, 'upload.tar');
  await writeFile(file, archive as AsyncIterable<Buffer>);
  return findUpload({ find: () => Promise.resolve(file) }, 'shop', '');
}

const link = { name: 'data/link', type: 'symlink', linkname: '/run' } as const;

test('a build gets the files of a directory without owners and special modes', async (t) => {
  const files = await upload(t, [
    { name: 'data/bin/', type: 'directory' },
    { name: 'data/bin/start', mode: 0o4700, uid: 7, text: 'x'.repeat(100_000) },
    link,
    { name: 'data/Dockerfile', text: 'FROM scratch' },
  ]);
  const listing = String(execFileSync('tar', ['-tv'], { input: await buffer(files.archive('/repository')) }));
  assert.match(listing, /^-rwxr-xr-x 0\/0 +100000 .* \.\/bin\/start\n.* \.\/link -> \/run\n-rw-r--r-- .*Dockerfile$/m);
  assert.equal(String(await files.read('/repository/Dockerfile')), 'FROM scratch');
  assert.equal(await files.read('/repository/link'), undefined);
});

test('an archive that could write outside of its directory is refused', async (t) => {
  const attacks: Entry[][] = [
    [{ name: 'data/../file' }],
    [{ name: '/etc/file' }],
    [link, { name: 'data/link/file' }],
    [link, { name: 'data/link' }],
    [{ ...link, name: 'data' }],
    [{ ...link, type: 'link' }],
    [{ name: 'data/disk', type: 'block-device' }],
  ];
  for (const entries of attacks)
    await assert.rejects(buffer((await upload(t, entries)).archive('/repository')), { message: /invalid entry/ });
});
