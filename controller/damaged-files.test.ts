// Damages the controller's state files in every way: the controller must replace them and report the damage.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { damages } from '#testing/damage.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { auditKey } from '#store/audit/chain.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { StoreIdentity } from './store/known-store.ts';

for (const [damage, breaks] of Object.entries(damages)) {
  test(`with damaged state files (${damage}), the controller trusts the store again, and starts a new audit chain`, async () => {
    const dir = await mkdtemp(join(tmpdir(), 'photoncloud-controller-'));
    const known = join(dir, 'controller.json');
    const key = join(dir, 'audit.key');
    try {
      const files = new StateFiles(diskFiles, new TestLog(), Date.now);
      const first = new StoreIdentity(files, 'demo', known);
      await first.load();
      assert.ok(first.trust({ revision: 100, meta: { uid: 'u', epoch: 3 }, history: 'absent' }).trusted);
      await first.save();
      const previous = await auditKey(key, files);
      assert.ok(previous.equals(await auditKey(key, files)));
      for (const path of [known, key]) breaks(path);
      const next = new StoreIdentity(files, 'demo', known);
      await next.load();
      await next.save();
      assert.ok(next.trust({ revision: 1, meta: { uid: 'other' }, history: 'absent' }).trusted);
      const made = await auditKey(key, files);
      assert.ok(!made.equals(previous) && made.equals(await auditKey(key, files)));
      assert.deepEqual(
        files.takeBroken().map(({ path }) => path),
        [known, key],
      );
    } finally {
      await rm(dir, { recursive: true });
    }
  });
}
