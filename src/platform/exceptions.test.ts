import assert from 'node:assert/strict';
import { test } from 'node:test';
import { contain, containEach, continueAfterExceptions, endOwner, exceptionCounts, retryOnce } from './exceptions.ts';
import { createLog } from './log.ts';
import { silentLog } from './silent-log.ts';

const failing = (): never => {
  throw new Error('oops');
};
const countOf = (what: string): number => new Map(exceptionCounts()).get(what) ?? 0;
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Records the errors that it is destroyed with. */
function createOwner() {
  const ended: string[] = [];
  return { ended, destroy: (error?: Error) => void ended.push(error?.message ?? 'no error') };
}

test('an exception in a callback, in a promise or caught by the caller destroys the owner, and nothing else', async () => {
  continueAfterExceptions(silentLog);
  const owner = createOwner();
  const sum: number[] = [];
  contain('second', owner, (a: number, b: number) => sum.push(a, b))(1, 2);
  assert.deepEqual([sum, owner.ended], [[1, 2], []]);
  contain('second', owner, failing)();
  contain('second', owner, async () => {
    await turn();
    failing();
  })();
  await turn();
  await turn();
  endOwner('second', owner, 'no error at all');
  assert.deepEqual(owner.ended, ['oops', 'oops', 'no error at all']);
  assert.equal(countOf('second'), 3);
});

test('an owner whose destroy throws causes no uncaught exception', () => {
  continueAfterExceptions(silentLog);
  contain('third', { destroy: failing }, failing)();
  contain('third', undefined, failing)();
  assert.equal(countOf('third'), 3);
});

test('an event whose first argument is the owner destroys that owner', () => {
  continueAfterExceptions(silentLog);
  const owner = createOwner();
  containEach('fourth', (target: typeof owner, fails: boolean) => (fails ? failing() : target.ended.push('used')))(
    owner,
    false,
  );
  containEach('fourth', failing)(owner);
  assert.deepEqual(owner.ended, ['used', 'no error']);
});

test('work that must not be skipped runs again if it throws', () => {
  continueAfterExceptions(silentLog);
  let tries = 0;
  retryOnce('fifth', () => (++tries < 2 ? failing() : undefined));
  assert.equal(tries, 2);
});

test('a thousand exceptions: all are counted, the first five are logged with their stacks', () => {
  const lines: string[] = [];
  continueAfterExceptions(
    createLog({ name: 'x', format: 'json', level: 'info', destination: { write: (line) => void lines.push(line) } }),
  );
  for (let at = 0; at < 1000; at++) contain('sixth', undefined, failing)();
  assert.equal(countOf('sixth'), 1000);
  assert.equal(lines.length, 5);
  const { what, err, count } = JSON.parse(lines[4] ?? '') as { what: string; err: { stack: string }; count: number };
  assert.deepEqual([what, count], ['sixth', 5]);
  assert.match(err.stack, /Error: oops\n.*exceptions\.test\.ts/);
});
