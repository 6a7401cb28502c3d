import assert from 'node:assert/strict';
import { test } from 'node:test';
import { auditedChanges } from './record-changes.ts';

test('values of environment variables are hidden, wherever the change is; their names stay', () => {
  const env = { PASSWORD: 'geheim', URL: 'https://x:geheim@y' };
  const found = auditedChanges([
    { path: '$.run.env.PASSWORD', before: 'geheim', after: 'geheimer' },
    { path: '$.run.env["odd.name"]', after: 'geheim' },
    { path: '$.run.env', after: env },
    { path: '$.run', before: { image: 'a', env } },
    { path: '$.tasks', after: [{ run: { env } }] },
    { path: '$.run', after: { env: [['geheim']] } },
    { path: '$.labels.env', before: 'dev', after: 'prod' },
  ]);
  const text = JSON.stringify(found);
  assert.doesNotMatch(text, /geheim/);
  assert.deepEqual(found.changes?.[2], { path: '$.run.env', after: '{"PASSWORD":"(hidden)","URL":"(hidden)"}' });
  assert.deepEqual(found.changes?.at(-1), { path: '$.labels.env', before: '"dev"', after: '"prod"' });
});

test('the size is bounded, whatever the record contains', () => {
  const long = '\u{1f600}'.repeat(100_000);
  const found = auditedChanges(
    Array.from({ length: 1000 }, (_, at) => ({ path: `$.${long}${at}`, before: long, after: [long] })),
  );
  assert.deepEqual([found.changes?.length, found.more_changes], [32, 968]);
  assert.ok(JSON.stringify(found).length < 32 * 1000);
  for (const { path, before = '' } of found.changes ?? []) assert.ok(path.isWellFormed() && before.isWellFormed());
});
