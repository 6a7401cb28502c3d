// The commands that take a service or a stack, in a simulated store.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import { type TestContext, testContext } from '#cli/testing/context.ts';
import { expect, run } from '#cli/testing/users.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-names-'));
after(() => rmSync(directory, { recursive: true }));

/** Deploys the stack `shop` with `web`, `db` and a job, and the stack `wiki` with `wiki` and `cache`. */
async function twoStacks(): Promise<TestContext> {
  const context = testContext();
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  const file = join(directory, 'compose.yaml');
  for (const [stack, services] of Object.entries({
    shop: `web: { image: "web:1", environment: { TAG: "\${TAG:-none}" }, depends_on: { setup: { condition: service_completed_successfully } } },
      db: { image: "db:1" }, setup: { image: "setup:1" }`,
    wiki: 'wiki: { image: "wiki:1" }, cache: { image: "cache:1" }',
  })) {
    writeFileSync(file, `services: { ${services} }`);
    await expect(run(context, ['stack', 'deploy', stack, '-f', file]), 0);
  }
  return context;
}

const outputOf = (context: TestContext, line: string, input = ''): Promise<string> =>
  expect(run(context, line.split(' '), { input }), 0);

test('the name of a stack means all its services that have rollouts', async () => {
  const context = await twoStacks();
  assert.equal(await outputOf(context, 'rollout pause shop'), 'service/shop-db paused\nservice/shop-web paused\n');
  assert.equal(await outputOf(context, 'rollout resume shop'), 'service/shop-db resumed\nservice/shop-web resumed\n');
  assert.equal(
    await outputOf(context, 'rollout status shop'),
    'shop-db: waiting for a controller\nshop-web: waiting for a controller\n',
  );
  assert.equal(await outputOf(context, 'rollout history shop'), await outputOf(context, 'rollout history stack/shop'));
  await expect(run(context, ['backup', 'run', 'shop']), 1, /there are no backups of the stack shop/);
});

test('if a service and a stack have a name, it means the service, and stack/NAME the stack', async () => {
  const context = await twoStacks();
  assert.equal(await outputOf(context, 'rollout restart wiki'), 'service/wiki-wiki restarting\n');
  assert.match(await outputOf(context, 'rollout restart stack/wiki'), /wiki-cache restarting/);
  for (const line of ['rollout undo wiki --prune', 'rollout restart wiki cache', 'env list wiki cache'])
    await expect(run(context, line.split(' ')), 2, /needs a stack, and wiki-wiki is a service.*stack\/NAME/);
});

test("a stack's variable fills its compose file, and a service's variable overrides that file", async () => {
  const context = await twoStacks();
  await outputOf(context, 'env set shop TAG', 'of-stack');
  assert.equal(await outputOf(context, 'env list shop web db'), '# shop-web\nTAG=of-stack\n# shop-db\n');
  await outputOf(context, 'env set web TAG', 'of-service');
  assert.equal(await outputOf(context, 'env list web'), '# shop-web\nTAG=of-service\n');
});
