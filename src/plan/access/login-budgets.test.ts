import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budgetsOf, spend } from './login-budgets.ts';

const hashes = { source: 'aaaa', account: 'bbbb', known: 'cccc' };

test('an attempt counts against its address and its name, or only against a known device', () => {
  const idsOf = (known: string[]) => budgetsOf(hashes, known).map(({ id }) => id);
  assert.deepEqual([idsOf(['cccd']), idsOf(['cccc'])], [['source-aaa', 'account-bbb'], ['known-ccc']]);
});

test('a used budget refills, and one that a wrong clock has written locks no user out', () => {
  const budget = { id: 'source-aaa', burst: 3, refillMs: 1000 };
  const nowMs = 1_800_000_000_000;
  let stored: string | undefined;
  for (let count = 0; count < 3; count++) stored = spend(budget, stored, nowMs) as string;
  const isAllowedAt = (atMs: number) => typeof spend(budget, stored, atMs) === 'string';
  assert.equal(spend(budget, stored, nowMs), 1000);
  assert.deepEqual(
    [999, 1000, -2000, -86_400_000].map((ms) => isAllowedAt(nowMs + ms)),
    [false, true, false, true],
  );
});
