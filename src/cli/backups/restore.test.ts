import assert from 'node:assert/strict';
import { test } from 'node:test';
import { settle } from '#ops/testing/context.ts';
import { putUpdatedService, restoreReaches } from '#ops/testing/restores.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup restore waits for its move, and its exit code says how that has ended', async () => {
  for (const flags of [[], ['--to-revision=1', '--allow-host-access']])
    for (const [phase, code] of [
      ['done', 0],
      ['failed', 1],
    ] as const) {
      const context = testContext();
      await putUpdatedService(context, { privileged: true });
      const running = ctl(context, 'backup', 'restore', 'notes', ...flags);
      await restoreReaches(context, phase);
      assert.equal(await settle(context, running), code);
      assert.equal(context.printed.out.includes('notes has rolled back to revision 1'), code === 0 && flags.length > 0);
    }
});
