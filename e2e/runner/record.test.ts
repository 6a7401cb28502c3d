import assert from 'node:assert/strict';
import { appendFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Outcome } from './progress.ts';
import { TestRecord } from './record.ts';

const pass = (name: string): Outcome => ({ name, files: [name], passed: true, seconds: 1 });

function createDirectory(t: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-record-'));
  t.after(() => rmSync(dir, { recursive: true }));
  return dir;
}

test('only the results since the latest whole run began count', (t) => {
  const record = new TestRecord('/clone', '', createDirectory(t));
  record.add(pass('before'));
  assert.equal(record.hasBegun(), false);

  record.begin();
  record.add(pass('first'));
  record.begin();
  record.add(pass('second'));
  assert.deepEqual(record.outcomes(), [pass('second')]);
});

test('a line that a crash has cut hides no other result', (t) => {
  const dir = createDirectory(t);
  const record = new TestRecord('/clone', '', dir);
  record.begin();
  record.add(pass('first'));
  appendFileSync(join(dir, readdirSync(dir)[0] ?? ''), '\n{"name":"cut by a cra');
  record.add(pass('second'));
  assert.deepEqual(record.outcomes(), [pass('first'), pass('second')]);
});

test('a result of another clone, or with other settings, does not count', (t) => {
  const dir = createDirectory(t);
  const record = new TestRecord('/clone', '', dir);
  record.begin();
  for (const other of [new TestRecord('/other', '', dir), new TestRecord('/clone', 'REWORD=1', dir)]) {
    other.begin();
    other.add(pass('other'));
  }
  assert.deepEqual(record.outcomes(), []);
});
