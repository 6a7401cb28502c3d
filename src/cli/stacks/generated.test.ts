import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ctl, testContext } from '#cli/testing/context.ts';
import { keyOf } from '#model/core/keys.ts';
import { readRecords } from '#ops/store/read.ts';
import { putAs, settle } from '#ops/testing/context.ts';

test('a directory is deployed without its compose file for development, unless the stack runs that file', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'app-'));
  const previous = process.cwd();
  process.chdir(directory.path);
  t.after(() => process.chdir(previous));
  await writeFile('package.json', '{ "scripts": { "start": "node ." } }');
  await writeFile('compose.yaml', 'services: { db: { image: "redis:8" } }');

  const context = testContext();
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  const deploy = (...flags: string[]) => settle(context, ctl(context, 'stack', 'deploy', 'shop', ...flags));

  // The advice on a lost image has this flag.
  await deploy('--dry-run', '--build');
  assert.match(context.printed.out, /shop-app/);
  assert.match(context.printed.err, /compose\.yaml is not used/);

  assert.equal(await deploy('--detach', '-f', 'compose.yaml'), 0);
  assert.equal(await deploy('--detach', '--prune'), 0);
  const names = (await readRecords(context, 'service')).map(({ name }) => name);
  assert.deepEqual(names, ['shop-db']);
});
