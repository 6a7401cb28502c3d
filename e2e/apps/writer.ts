// A user who keeps writing to an app while a test works on it.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeVisits, failuresOf, type Visitor } from './visitor.ts';

const pauseMs = 100;

/** Repeats `write` while `work` runs. Returns the result of `work`, and the errors of failed writes. */
export async function underWrites<T>(
  write: () => Promise<void>,
  work: () => Promise<T>,
): Promise<{ result: T; failures: string[] }> {
  const failures: string[] = [];
  const done = new AbortController();
  const keepWriting = async (): Promise<void> => {
    for (; !done.signal.aborted; await sleep(pauseMs))
      await write().catch((error: Error) => failures.push(error.message));
  };

  await write();
  const [result] = await Promise.all([work().finally(() => done.abort()), keepWriting()]);
  return { result, failures };
}

/** Runs `work` under writes, and then stops the visitor. Asserts that no request has failed, or had wrong content. */
export async function unnoticed<T>(
  t: TestContext,
  { visitor, write }: { visitor: Visitor; write: () => Promise<void> },
  work: () => Promise<T>,
): Promise<T> {
  const { failures, result } = await underWrites(write, work).finally(() => visitor.stop());

  const { visits, wrongContent } = visitor.takeReport();
  t.diagnostic(describeVisits(visits));
  assert.deepEqual(
    { failures, visits: failuresOf(visits), wrongContent },
    { failures: [], visits: [], wrongContent: [] },
  );
  return result;
}
