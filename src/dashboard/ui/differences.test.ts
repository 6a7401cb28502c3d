import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Difference, rowsOf } from './differences.ts';

const one = '0a'.repeat(8);
const two = '1b'.repeat(8);
const linesOf = (...differences: Difference[]): string[] =>
  rowsOf(differences).map(
    ({ after = '', before = '', label, words }) => `${label}: ${words ?? `${before} → ${after}`}`,
  );

test('a fingerprint becomes words, or the values if the controller has added them', () => {
  const changed = (path: string) => ({ path: `$.run.secrets[0].${path}`, before: one, after: two });
  const values = { path: '$.run.env.MODE', before: 'demo', after: '' };
  assert.deepEqual(linesOf(changed('version'), changed('variables.MODE'), changed('variables["a.key"]'), values), [
    'environment variable MODE: demo → ""',
    'environment variable a.key: changed; the value is hidden',
  ]);
  assert.deepEqual(linesOf(changed('version')), ['value of a secret: changed']);
});

test('a new service shows no version and no digest, but keeps a commit in its tag', () => {
  const image = `web:${'3f'.repeat(20)}`;
  const secrets = [
    { name: 'compose.env.web', version: one, variables: { MODE: two } },
    { name: 'db', env: 'URL', version: two },
  ];
  assert.deepEqual(
    linesOf({ path: '$.run', after: { image, pinned_image: `${image}@sha256:${one.repeat(4)}`, secrets } }),
    ['environment variable MODE: added; the value is hidden', 'secret:  → db as URL', `run.image:  → ${image}`],
  );
  const built = { path: '$.run.image', before: `sha256:${one.repeat(4)}`, after: `sha256:${two.repeat(4)}` };
  assert.deepEqual(linesOf(built), ['run.image: changed']);
});

test('a secret that has only moved in the list is no change', () => {
  const lines = linesOf(
    { path: '$.run.secrets[0].name', before: 'db', after: 'compose.env.web' },
    { path: '$.run.secrets[0].env', before: 'URL' },
    { path: '$.run.secrets[0].variables', after: { MODE: one } },
    { path: '$.run.secrets[1]', after: { name: 'db', env: 'URL', version: two } },
  );
  assert.deepEqual(lines, ['environment variable MODE: added; the value is hidden']);
});
