// Archives of hostile containers.
import assert from 'node:assert/strict';
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import tar, { type Header } from 'tar-stream';
import { unpack } from './unpack.ts';

type Entry = Pick<Header, 'name' | 'type'> & Partial<Header>;
const file = (name: string): Entry => ({ name, type: 'file', size: 4 });
const directory = (name: string): Entry => ({ name, type: 'directory' });
const link = (name: string, linkname: string, type: Entry['type'] = 'symlink'): Entry => ({ name, type, linkname });

async function archiveOf(entries: readonly Entry[]): Promise<Buffer> {
  const archive = tar.pack();
  const bytes = buffer(archive);
  for (const entry of entries)
    await new Promise((resolve) => {
      const content = archive.entry({ mode: 0o6777, mtime: new Date(0), ...entry }, resolve);
      if (entry.type === 'file') content.end('evil');
    });
  archive.finalize();
  return bytes;
}

const regularFile = '0';

/** Returns the header of an entry with any type flag and size field, and a valid checksum. */
async function forgedHeader(typeFlag: string, size: string): Promise<Buffer> {
  const header = (await archiveOf([file('f')])).subarray(0, 512);
  header.write(size, 124, 'latin1');
  header.write(`        ${typeFlag}`, 148);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  header.write(`${checksum.toString(8).padStart(6, '0')}\0`, 148);
  return header;
}

/** A target, and beside it `outside/secret`. */
function placeOf(t: TestContext) {
  const base = mkdtempSync(join(tmpdir(), 'photoncloud-cp-'));
  t.after(() => rmSync(base, { recursive: true }));
  const target = join(base, 'target');
  const outside = join(base, 'outside');
  mkdirSync(outside);
  writeFileSync(join(outside, 'secret'), 'mine');
  const skipped: string[] = [];
  const options = { targetOf: () => Promise.resolve(target), skip: (name: string) => void skipped.push(name) };
  const assertSafe = (): void => {
    assert.deepEqual(
      [readdirSync(base).filter((name) => name !== 'target'), readdirSync(outside)],
      [['outside'], ['secret']],
    );
    assert.deepEqual(
      [readFileSync(join(outside, 'secret'), 'utf8'), lstatSync(join(outside, 'secret')).nlink],
      ['mine', 1],
    );
  };
  return { target, outside, skipped, assertSafe, take: (bytes: Buffer) => unpack(Readable.from([bytes]), options) };
}

test('an entry with .., an absolute name, or a link as its directory is refused', async (t) => {
  const attacks: ((outside: string) => Entry[])[] = [
    () => [file('d/../outside/secret')],
    () => [file('../outside/new')],
    (outside) => [file(`${outside}/new`)],
    (outside) => [link('d/l', outside), file('d/l/secret')],
    () => [link('d/l', '.'), file('d/l/new')],
    () => [link('d/h', 'd/../outside/secret', 'link')],
    (outside) => [link('d/h', `${outside}/secret`, 'link')],
  ];
  for (const attack of attacks) {
    const { assertSafe, outside, take } = placeOf(t);
    await assert.rejects(
      take(await archiveOf([directory('d'), ...attack(outside)])),
      /the container sent an invalid archive/,
    );
    assertSafe();
  }
});

test('links that the target has already are not followed', async (t) => {
  const { assertSafe, outside, take, target } = placeOf(t);
  mkdirSync(target);
  symlinkSync(outside, join(target, 'l'));
  symlinkSync(join(outside, 'secret'), join(target, 'f'));
  await assert.rejects(take(await archiveOf([directory('d'), file('d/f'), directory('d/l'), file('d/l/secret')])), {
    code: 'EEXIST',
  });
  await assert.rejects(take(await archiveOf([directory('d'), file('d/l/secret')])), /invalid archive/);
  assert.equal(readFileSync(join(target, 'f'), 'utf8'), 'evil');
  assertSafe();
});

test('links that lead outside, and devices, are left out; other links stay; no file is setuid', async (t) => {
  const { skipped, take, target } = placeOf(t);
  const good = [
    directory('d'),
    directory('d/s'),
    file('d/f'),
    link('d/s/up', '..'),
    link('d/s/f', '../f'),
    link('d/h', 'd/f', 'link'),
  ];
  const device: Entry = { name: 'd/disk', type: 'block-device' };
  const bad = [link('d/a', '/etc'), link('d/b', '..'), link('d/c', 's/up/..'), link('d/e', 'd/s/up', 'link'), device];
  await take(await archiveOf([...good, ...bad]));
  assert.deepEqual(skipped, ['d/a', 'd/b', 'd/c', 'd/e', 'd/disk']);
  assert.deepEqual(readdirSync(target), ['f', 'h', 's']);
  assert.deepEqual(
    [readFileSync(join(target, 's/f'), 'utf8'), lstatSync(join(target, 'h')).mode & 0o7777],
    ['evil', 0o775],
  );
});

test('a link as the source is not created, and an archive that ends early replaces no file', async (t) => {
  const { assertSafe, skipped, take, target } = placeOf(t);
  await take(await archiveOf([link('f', 'outside')]));
  assert.deepEqual(skipped, ['f']);
  writeFileSync(target, 'old', { flag: 'wx' });
  await assert.rejects(take((await archiveOf([file('f')])).subarray(0, 514)), /invalid archive/);
  assert.equal(readFileSync(target, 'utf8'), 'old');
  assertSafe();
});

test('a header without an end is refused before it fills the memory', async (t) => {
  const pax = 'x';
  const longName = 'L';
  for (const type of [pax, longName]) {
    const header = await forgedHeader(type, '77777777777');
    const archive = Readable.from([header, ...Array.from({ length: 64 }, () => Buffer.alloc(65_536, 'a'))]);
    const options = { targetOf: () => Promise.resolve(placeOf(t).target), skip: () => undefined };
    await assert.rejects(unpack(archive, options), /invalid archive: Header exceeds max size/);
  }
});

test('an archive without its closing blocks does not lose its last file', async (t) => {
  const { take, target } = placeOf(t);
  await take(await forgedHeader(regularFile, '00000000000'));
  assert.equal(readFileSync(target, 'utf8'), '');
});

test('a size that is no number is refused, and leaves no file', async (t) => {
  const { assertSafe, take } = placeOf(t);
  const archive = Buffer.concat([await forgedHeader(regularFile, '\x81'), Buffer.alloc(1024)]);
  await assert.rejects(take(archive), /invalid archive: "f" has no valid size/);
  assertSafe();
});
