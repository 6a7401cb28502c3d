import assert from 'node:assert/strict';
import { test } from 'node:test';
import { putVolumes } from '#ops/testing/volumes.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup target add says that a directory is not tested, and names the command that explains a volume without backups', async () => {
  const bare = testContext();
  const context = { ...bare, openAgents: (await putVolumes(bare)).openAgents };
  assert.equal(await ctl(context, 'backup', 'target', 'add', 'near', '/srv/backups'), 0);
  assert.match(context.printed.out, /^backup-target\/near saved, but not tested\..*schedules none for bind mounts/s);
  const advice = [...context.printed.out.matchAll(/^To see .*: photoncloud-ctl (.*)/gm)].map(([, command = '']) => command);
  assert.deepEqual(advice, ['volume list', 'volume show NAME', 'status']);
  for (const command of advice) await ctl(context, ...command.replace('NAME', 'old').split(' '));
  assert.match(context.printed.out, /^old /m);
  assert.match(context.printed.out, /^No backups: +no service uses it$/m);
});
