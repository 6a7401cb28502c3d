import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkAudit } from './audit.ts';

const resultsOf = (records: number, ...faults: string[]): string[] =>
  checkAudit({ value: { records, findings: faults.map((fault) => ({ fault })) } }).map(({ result }) => result);

test('a changed audit log fails, one that began again warns, and an empty or unreadable one does not pass', () => {
  assert.deepEqual(resultsOf(3), ['pass']);
  assert.deepEqual(resultsOf(3, 'restarted', 'changed'), ['fail']);
  assert.deepEqual(resultsOf(3, 'restarted'), ['warn']);
  assert.deepEqual(resultsOf(0), []);
  assert.partialDeepStrictEqual(checkAudit({ unknown: 'no access', next: 'log in' }), [{ result: 'warn' }]);
});
