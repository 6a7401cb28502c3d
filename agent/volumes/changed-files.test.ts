import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import tar from 'tar-stream';
import { sha256Hex } from '#model/core/digest.ts';
import { ChangedFiles } from './changed-files.ts';
import { VolumeFiles } from './volume-files.ts';

/** By path. A text that begins with `->` is a symlink, and one with `#!` is executable. */
type Files = Record<string, string>;

async function archiveOf(files: Files): Promise<Buffer> {
  const archive = tar.pack();
  for (const [path, text] of Object.entries(files)) {
    const header = { name: `data/${path}`, mode: text.startsWith('#!') ? 0o755 : 0o644, mtime: new Date(0) };
    if (text.startsWith('->')) archive.entry({ ...header, type: 'symlink', linkname: text.slice(2) });
    else archive.entry(header, text);
  }
  archive.finalize();
  return buffer(archive);
}

function filesIn(directory: string): Files {
  const entries = fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry): [string, string][] => {
    const path = join(directory, entry.name);
    if (entry.isDirectory())
      return Object.entries(filesIn(path)).map(([name, text]) => [`${entry.name}/${name}`, text]);
    if (entry.isSymbolicLink()) return [[entry.name, `->${fs.readlinkSync(path)}`]];
    return [[entry.name, entry.isFile() ? fs.readFileSync(path, 'utf8') : 'special']];
  });
  return Object.fromEntries(entries);
}

/** Returns a volume that tar has filled with these files. */
async function volumeWith(t: TestContext, first: Files) {
  const top = fs.mkdtempSync(join(tmpdir(), 'photoncloud-changed-'));
  t.after(() => fs.rmSync(top, { recursive: true }));
  execFileSync('tar', ['--extract', '--directory', top], { input: await archiveOf(first) });
  const directory = join(top, 'data');
  const changes = new ChangedFiles(directory);

  async function send(files: Files, isPrevious = false): Promise<string> {
    const bytes = await archiveOf(files);
    fs.writeFileSync(join(top, 'arrived'), bytes);
    await changes.keep(sha256Hex(bytes), isPrevious, async () => join(top, 'arrived'));
    return sha256Hex(bytes);
  }
  const at = (path: string): string => join(directory, path);
  return { at, changes, send, top, read: () => filesIn(directory) };
}

test("changed, new and removed files are applied and undone, and the app's own files stay", async (t) => {
  const first = {
    same: '1',
    edited: '1',
    deleted: '1',
    changed: '1',
    'old/file': '1',
    'used/file': '1',
    dropped: '1',
    link: '->same',
    kind: '1',
  };
  const { at, changes, read, send } = await volumeWith(t, first);
  const own = { edited: 'own', dropped: 'own', 'used/own': 'own' };
  for (const [path, text] of Object.entries(own)) fs.writeFileSync(at(path), text);
  fs.rmSync(at('deleted'));
  fs.chmodSync(at('changed'), 0o600);
  const before = read();

  const previous = await send(first, true);
  const second = { same: '1', changed: '2', 'new/deep/run': '#!', link: '->changed', 'kind/file': '2' };
  const next = await send({ ...second, edited: '1', deleted: '1' });
  assert.deepEqual([await changes.conflicts(next), read()], [[], before]);
  assert.deepEqual([await changes.apply(next), read()], [[], { ...second, ...own }]);
  const modes = ['changed', 'new/deep', 'new/deep/run'].map((path) => fs.statSync(at(path)).mode & 0o777);
  assert.deepEqual([modes, fs.existsSync(at('old'))], [[0o600, 0o755, 0o755], false]);

  await changes.apply(previous);
  assert.deepEqual(read(), before);
});

test('a file that both have changed is a conflict and stays, unless both have the same content', async (t) => {
  const first = { both: '1', equal: '1', late: '1' };
  const { at, changes, read, send } = await volumeWith(t, first);
  const own = { both: 'x', equal: '2', created: 'x' };
  for (const [path, text] of Object.entries(own)) fs.writeFileSync(at(path), text);
  await send(first, true);
  const next = await send({ both: '2', equal: '2', created: '2', late: '2' });
  assert.deepEqual(await changes.conflicts(next), ['both', 'created']);

  // As an app does that saves its settings when it stops.
  fs.writeFileSync(at('late'), 'x');
  assert.deepEqual([await changes.apply(next), read()], [['both', 'created', 'late'], { ...own, late: 'x' }]);
});

test('a SQLite database counts as changed by the app if only its write-ahead log has the changes', async (t) => {
  const first = { used: '1', dropped: '1', read: '1', sent: '1', 'sent-wal': '1' };
  const { at, changes, read, send } = await volumeWith(t, first);
  const logs = { 'used-wal': 'rows', 'dropped-wal': 'rows', 'read-wal': '' };
  for (const [path, text] of Object.entries(logs)) fs.writeFileSync(at(path), text);
  await send(first, true);
  const second = { used: '2', read: '2', sent: '2', 'sent-wal': '2' };
  assert.deepEqual(await changes.apply(await send(second)), ['used']);
  assert.deepEqual(read(), { ...second, ...logs, used: '1', dropped: '1' });
});

test('without the previous files, each file that differs counts as changed by the app', async (t) => {
  const { changes, read, send } = await volumeWith(t, { a: '1', b: '1' });
  assert.deepEqual(await changes.apply(sha256Hex('not kept')), []);
  assert.deepEqual([await changes.apply(await send({ a: '2', c: '2' })), read()], [['a'], { a: '1', b: '1', c: '2' }]);
});

test('a volume that has missed some versions gets the last one, and only few archives are kept', async (t) => {
  const { changes, read, send, top } = await volumeWith(t, { a: '0' });
  let last = '';
  for (let version = 1; version < 9; version++) {
    await send({ a: String(version - 1) }, true);
    last = await send({ a: String(version) });
  }
  assert.deepEqual([await changes.apply(last), read()], [[], { a: '8' }]);
  assert.equal(fs.globSync(`${top}/photoncloud-sent/*.tar`).length, 3);
});

test('a container waits for a change that its node has missed, but not after a move or a restore', async (t) => {
  const { changes, read, send } = await volumeWith(t, { a: '1', b: '1' });
  const start = async (files: Files) =>
    changes.prepare({ service: 'web', content: sha256Hex(await archiveOf(files)), needsUpdate: true });
  await start({ a: '1', b: '1' });
  await assert.rejects(start({ a: '2', b: '1' }), { code: 'files_missing' });

  await send({ a: '1', b: '1' }, true);
  const next = await send({ a: '2', b: '1' });
  assert.equal(await changes.unapplied(next), undefined);
  await start({ a: '2', b: '1' });
  assert.deepEqual([await changes.unapplied(next), read()], [[], { a: '2', b: '1' }]);
});

test('a change that is sent to a volume which has it already causes no conflict', async (t) => {
  const { changes, send } = await volumeWith(t, { a: '2' });
  const content = sha256Hex(await archiveOf({ a: '2' }));
  await changes.noteFilled(content);
  await changes.prepare({ service: 'web', content, needsUpdate: true });

  await send({ a: '1' }, true);
  await send({ a: '2' });
  assert.deepEqual(await changes.unapplied(content), []);
  await send({ a: '2' }, true);
  assert.deepEqual(await changes.conflicts(await send({ a: '3' })), []);
});

test('a file that the app changes after the check stays, and counts as not applied', async (t) => {
  const { at, changes, send } = await volumeWith(t, { late: '1' });
  await send({ late: '1' }, true);
  const content = await send({ late: '2' });
  fs.writeFileSync(at('late'), 'own');
  for (const service of ['web', 'worker']) await changes.prepare({ service, content, needsUpdate: true });
  assert.deepEqual(await changes.unapplied(content), ['late']);
});

test('a new container of an old service reverts no file, but a rollback does', async (t) => {
  const { changes, read, send } = await volumeWith(t, { a: '1' });
  const previous = await send({ a: '1' }, true);
  const start = (service: string, content: string) =>
    changes.prepare({ service, content, needsUpdate: content !== previous });
  for (const service of ['old', 'web']) await start(service, previous);
  await start('web', await send({ a: '2' }));

  for (const service of ['old', 'unknown']) await start(service, previous);
  assert.deepEqual(read(), { a: '2' });
  await start('web', previous);
  assert.deepEqual(read(), { a: '1' });
});

test('an interrupted update is completed or undone', async (t) => {
  for (const version of ['1', '2']) {
    const { changes, read, send } = await volumeWith(t, { a: '1', b: '1' });
    const previous = await send({ a: '1', b: '1' }, true);
    const start = (content: string) => changes.prepare({ service: 'web', content, needsUpdate: content !== previous });
    await start(previous);
    const next = await send({ a: '2', b: '2' });
    const replace = t.mock.method(VolumeFiles.prototype, 'replace');
    replace.mock.mockImplementationOnce(() => Promise.reject(new Error('killed')), 1);
    await assert.rejects(start(next));
    replace.mock.restore();
    assert.deepEqual(read(), { a: '2', b: '1' });
    await start(version === '1' ? previous : next);
    assert.deepEqual(read(), { a: version, b: version });
  }
});

test('what a running app writes to a replaced file is not deleted', async (t) => {
  const { at, changes, send, top } = await volumeWith(t, { open: '1', closed: '1' });
  const descriptor = fs.openSync(at('open'), 'a');
  await send({ open: '1', closed: '1' }, true);
  await changes.apply(await send({ open: '2', closed: '2' }));
  fs.writeSync(descriptor, 'own');
  fs.closeSync(descriptor);
  await changes.apply(await send({ open: '2', closed: '2', other: '3' }));
  assert.deepEqual(Object.values(filesIn(`${top}/photoncloud-sent/replaced`)), ['1own']);
});

test('neither a symlink or FIFO of the app nor a hostile archive leads out of the volume', async (t) => {
  const first = { 'directory/file': '1', file: '1', fifo: '1' };
  const { at, changes, send, top } = await volumeWith(t, first);
  const outside = join(top, 'outside');
  fs.renameSync(at('directory'), outside);
  for (const path of ['file', 'fifo']) fs.rmSync(at(path));
  fs.symlinkSync(outside, at('directory'));
  fs.symlinkSync(join(outside, 'file'), at('file'));
  execFileSync('mkfifo', [at('fifo')]);

  await send(first, true);
  const next = await send({ 'directory/file': '2', file: '2', fifo: '2', way: `->${outside}`, 'way/new': '2' });
  assert.deepEqual(await changes.apply(next), ['directory', 'fifo', 'file', 'way/new']);
  await assert.rejects(send({ [relative(at(''), `${outside}/new`)]: '2' }), { code: 'invalid_argument' });
  assert.deepEqual(filesIn(outside), { file: '1' });
});
