import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testContext } from '#cli/testing/context.ts';
import { showChange } from './control-plane.ts';

test('an interrupted change exits with 130 and says how to continue; another failure is thrown', async () => {
  const context = testContext({ signal: AbortSignal.abort() });
  assert.equal(await showChange(context, Promise.reject(new Error('ssh exited'))), 130);
  assert.match(context.printed.err, /run the same command again/);
  await assert.rejects(showChange(testContext(), Promise.reject(new Error('ssh exited'))), /ssh exited/);
});
