import assert from 'node:assert/strict';
import { test } from 'node:test';
import { issuerName, orderResults } from './tls-report.ts';

const resultOf = (...lines: object[]) => [
  ...orderResults(lines.map((line) => JSON.stringify({ identifier: 'a.org', ...line })).join('\n')).values(),
];
const failed = (error: string) => ({ msg: 'could not get certificate from issuer', error });

test("the CA's reason is read from the log of each build of Caddy, and ends with a success", () => {
  const noSolver = failed('no solvers available for remaining challenges');
  for (const fields of [{ problem: { type: 'dns', detail: 'NXDOMAIN' } }, { problem_type: 'dns', error: 'NXDOMAIN' }])
    assert.deepEqual(resultOf({ msg: 'challenge failed', ...fields }, noSolver), ['dns - NXDOMAIN']);
  assert.deepEqual(resultOf(failed('rateLimited'), failed('context canceled')), ['rateLimited']);
  assert.deepEqual(resultOf(failed('rateLimited'), { msg: 'certificate renewed successfully' }), [undefined]);
});

test('an issuer is named by its organization and its common name', () => {
  assert.equal(issuerName("C=US\nO=Let's Encrypt\nOU=Web\nCN=R11"), "Let's Encrypt R11");
  assert.deepEqual([issuerName('O=Example\\, Inc.'), issuerName(undefined)], ['Example, Inc.', '']);
});
