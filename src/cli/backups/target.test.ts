import assert from 'node:assert/strict';
import { test } from 'node:test';
import { putVolumes } from '#ops/testing/volumes.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup target add says that a directory is not tested, and names the command that explains a volume without backups', async () => {
  const bare = testContext();
  const context = { ...bare, openAgents: (await putVolumes(bare)).openAgents };
  assert.equal(await ctl(context, 'backup', 'target', 'add', 'near', '/srv/backups'), 0);
  assert.match(context.printed.out, /^backup-target\/near saved, but not tested\..*unless .*bind mounts.* are not\..*volume list\n/s);
  const advice = /has none: photoncloud-ctl (.*)/.exec(context.printed.out)?.[1] ?? assert.fail(context.printed.out);
  await ctl(context, ...advice.replace('NAME', 'old').split(' '));
  assert.match(context.printed.out, /^No backups: +no service uses it$/m);
});
