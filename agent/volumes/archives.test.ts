import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { sha256Hex } from '#model/core/digest.ts';
import { Archives } from './archives.ts';

test('an agent keeps only a plain archive with the announced hash, and only for its volume', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'photoncloud-archives-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const archives = new Archives(directory);
  const named = (bytes: Buffer) => ({ volume: 'conf', sha256: sha256Hex(bytes), bytes: bytes.length });
  const plain = Buffer.from('data/\0files');
  for (const other of ['data/\0other', 'data/\0', 'data/\0files and more'])
    await assert.rejects(archives.add(named(plain), Readable.from([Buffer.from(other)])), /the files changed/);
  await assert.rejects(archives.add(named(gzipSync(plain)), Readable.from([gzipSync(plain)])), /not a plain tar file/);
  assert.deepEqual(readdirSync(directory), []);
  await archives.add(named(plain), Readable.from([plain.subarray(0, 3), plain.subarray(3)]));
  assert.deepEqual(readFileSync((await archives.find(named(plain))) ?? ''), plain);
  assert.equal(await archives.find({ ...named(plain), volume: 'other' }), undefined);
});
