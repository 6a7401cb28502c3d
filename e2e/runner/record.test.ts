import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { TestRecord } from './record.ts';

test('an entry belongs to the content of its tree, and stays in the history after any change', (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-record-'));
  t.after(() => rmSync(dir, { recursive: true }));
  const [clone, kept] = [join(dir, 'clone'), join(dir, 'kept')];
  const env = { PATH: process.env['PATH'] };
  const shell = (line: string): string => execFileSync('sh', ['-ec', line], { cwd: dir, env, encoding: 'utf8' });
  const commit = (): string =>
    shell('cd clone; git add -A; git -c user.name=test -c user.email=test@example.com commit -qm next');
  const record = new TestRecord(clone, kept);
  const seen = (from = record): string => {
    const { trees, isCommitted } = from.history();
    return `${isCommitted ? 'clean' : 'dirty'} ${trees.map(({ starts }) => starts.join('+') || '-').join(' ')}`;
  };
  shell('git init -q clone; echo ignored >clone/.gitignore');
  commit();
  record.add(record.workingTree(), { start: 'first' });
  writeFileSync(join(clone, 'ignored'), '');
  assert.equal(seen(), 'clean first');

  writeFileSync(join(clone, 'new'), 'one');
  appendFileSync(join(kept, readdirSync(kept)[0] ?? ''), '\n{"tree":"cut by a cra');
  record.add(record.workingTree(), { start: 'second' });
  assert.equal(seen(), 'dirty second first');
  assert.equal(shell('git -C clone status --short'), '?? new\n');
  writeFileSync(join(clone, 'new'), 'two');
  assert.equal(seen(), 'dirty - second first');

  writeFileSync(join(clone, 'new'), 'one');
  commit();
  assert.equal(seen(), 'clean second first');
  shell('git clone -q clone other; git -C clone reset -q --hard HEAD~');
  assert.equal(seen(), 'clean - second first');
  assert.equal(seen(new TestRecord(join(dir, 'other'), kept)), 'clean -');
});
