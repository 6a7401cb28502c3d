// The commands that take a service or a stack, in a simulated store.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecord } from '#ops/store/read.ts';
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
});

test('if a stack has no backups, the advice is to add a target, or else to make one', async () => {
  const context = await twoStacks();
  for (const verb of ['run', 'verify', 'list'])
    await expect(run(context, ['backup', verb, 'shop']), 1, /has no backup target.*backup target add NAME LOCATION/);

  await outputOf(context, 'backup target add near /srv/backups');
  await expect(
    run(context, ['backup', 'list', 'shop']),
    1,
    /there are no backups of the whole stack shop\..*backup run shop/,
  );
});

test('if a stack has the short name of a service of another stack, a change is refused', async () => {
  const context = await twoStacks();
  await putAs(context, keyOf('demo', 'stack', 'cache'), { stack: 'cache' });
  const changes = [
    'rollout restart',
    'rollout undo',
    'rollout pause',
    'rollout resume',
    'rollout promote',
    'backup run',
    'backup verify',
  ];
  for (const line of [...changes.map((command) => `${command} cache`), 'env set cache TAG', 'env unset cache TAG'])
    await expect(run(context, line.split(' '), { input: '2' }), 2, /stack\/cache for the stack, or wiki-cache for the/);
});

test('if a stack has a service of its own name, the name means the service, and the command says so', async () => {
  const context = await twoStacks();
  assert.match(await outputOf(context, 'rollout resume wiki'), /wiki means the service wiki-wiki.*stack\/wiki/);
  for (const command of ['rollout status', 'rollout history', 'env list', 'why', 'events --for'])
    assert.match(await outputOf(context, `${command} wiki`), /wiki means the service wiki-wiki.*stack\/wiki/, command);

  assert.equal(await outputOf(context, 'rollout restart wiki-wiki'), 'service/wiki-wiki restarting\n');
  assert.equal(await outputOf(context, 'rollout pause service/wiki'), 'service/wiki-wiki paused\n');
  assert.match(await outputOf(context, 'rollout pause stack/wiki'), /wiki-cache paused/);
  for (const line of ['rollout undo wiki-wiki --prune', 'rollout restart wiki-wiki cache', 'env list wiki cache'])
    await expect(run(context, line.split(' ')), 2, /needs a stack, and wiki-wiki is a service.*stack\/NAME/);
});

test('if a stack has the full name of a service, it means the service, and the command says so', async () => {
  const context = await twoStacks();
  await putAs(context, keyOf('demo', 'stack', 'shop-web'), { stack: 'shop-web' });
  await outputOf(context, 'rollout pause shop-web');
  assert.deepEqual(context.printed, {
    out: 'service/shop-web paused\n',
    err: 'note: shop-web means the service shop-web. For the stack, use stack/shop-web\n',
  });
});

test('the rollout of a stack has failed if its deployment has, even though no service has changed', async () => {
  const context = await twoStacks();
  const ids = ['shop', '1'];
  const status = await readRecord(context, 'deployment-status', ids);
  const failure = { message: 'could not pull web:2' };
  await putAs(context, keyOf('demo', 'deployment-status', ...ids), { ...status, state: 'failed', failure });
  for (const flags of [[], ['--wait']])
    await expect(run(context, ['rollout', 'status', 'shop', ...flags]), 1, /deployment 1.*could not pull web:2/);
});

test('a stack promotes only its services with canaries', async () => {
  const context = await twoStacks();
  await expect(run(context, ['rollout', 'promote', 'shop']), 4, /the stack shop has no canaries to promote/);

  const service = 'shop-web';
  const revision = revisionOf((await readValid(context, 'service', [service])).record);
  const since = '2026-01-01T00:00:00Z';
  const rollout = { state: 'paused', revision, since, canary: { instances: 1, ready_at: since } };
  const counts = { observed_mod_revision: 1, revision, desired: 1, ready: 2, updated: 1, blocked: [], conditions: [] };
  await putAs(context, keyOf('demo', 'service-status', service), { ...counts, rollout });
  assert.equal(await outputOf(context, 'rollout promote shop'), 'service/shop-web promoted\n');
});

test("a stack's variable fills its compose file, and a service's variable overrides that file", async () => {
  const context = await twoStacks();
  await outputOf(context, 'env set shop TAG', 'of-stack');
  assert.equal(await outputOf(context, 'env list shop web db'), '# shop-web\nTAG=of-stack\n# shop-db\n');
  await outputOf(context, 'env set web TAG', 'of-service');
  assert.equal(await outputOf(context, 'env list web'), '# shop-web\nTAG=of-service\n');
});
