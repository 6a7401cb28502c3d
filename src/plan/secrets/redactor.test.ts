import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { Redactor } from './redactor.ts';

test('values that contain or overlap each other are hidden whole', () => {
  const redactor = new Redactor(['secret', 'top-secret-key', 'key-two', '']);
  assert.equal(redactor.redact('a secret, top-secret-key-two, secretsecret.'), 'a ***, ***, ******.');
  assert.equal(new Redactor([]).redact('text'), 'text');
});

test('exactly the characters of all occurrences are hidden', async () => {
  const word = (maxLength: number) => fc.string({ unit: fc.constantFrom('a', 'b', 'é'), maxLength });
  await fc.assert(
    fc.property(fc.array(word(5)), word(40), (values, text) => {
      const isHidden = (at: number): boolean =>
        values.some((value) => value.split('').some((_, back) => back <= at && text.startsWith(value, at - back)));
      const shown = text.split('').filter((_, at) => !isHidden(at));
      assert.equal(new Redactor(values).redact(text).replaceAll('***', ''), shown.join(''));
    }),
    { numRuns: 500 },
  );
});

test('values that resemble the text take linear time', () => {
  const similar = Array.from({ length: 1000 }, (_, at) => `${'a'.repeat(at + 8)}b`);
  const redact = (): string => new Redactor(similar).redact('a'.repeat(1_000_000));
  assert.equal(runWithin(10_000, redact, () => 'timed out').length, 1_000_000);
});
