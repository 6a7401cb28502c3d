import assert from 'node:assert/strict';
import { test } from 'node:test';
import { canonicalJson } from './digest.ts';
import { sameJson, unlessEmpty, withoutUndefined } from './json.ts';
import fc from '#model/testing/fast-check.ts';

test('two values are the same if and only if their canonical texts are', async () => {
  const key = fc.constantFrom<string>('a', 'b', 'constructor', 'toString');
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(null, 1, 'a'),
      fc.array(tie('value'), { maxLength: 1 }),
      fc.dictionary(key, fc.option(tie('value'), { nil: undefined }), { maxKeys: 2 }),
    ),
  }));
  const law = fc.property(value, value, (a, b) => assert.equal(sameJson(a, b), canonicalJson(a) === canonicalJson(b)));
  await fc.assert(law, { numRuns: 2000, examples: [[{}, { constructor: 'a' }]] });
});

test('an object without its undefined fields keeps false, 0, empty texts and the order', () => {
  const fields = { z: 0, absent: undefined, a: false, text: '', empty: unlessEmpty([]), list: unlessEmpty([0]) };
  assert.deepEqual(Object.entries(withoutUndefined<Record<string, unknown>>(fields)), [
    ['z', 0],
    ['a', false],
    ['text', ''],
    ['list', [0]],
  ]);
});
