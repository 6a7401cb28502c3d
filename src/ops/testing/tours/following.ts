import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  const git = new MemoryGit();
  const stack = 'shop';
  const url = 'git@git.example:shop.git';
  const since = '2026-12-01T00:00:00Z';
  const context = {
    ...cluster,
    directories: noDirectories,
    openAgents: new MemoryAgents({ n1: { git, buildLog: ['built'] } }).openAgents,
  };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: since,
    dashboard_host: 'cloud.example',
  });
  await putBuilder(context, 'n1');
  const commit = git.push(url, { 'compose.yaml': 'services: { web: { image: web } }' });
  assert.equal((await collect(ops.connectStack(context, { stack, url }))).result.commit, commit);
  assert.equal((await collect(ops.diffRepository(context, { stack, url }))).result.changes[0]?.action, 'create');
  assert.deepEqual((await collect(ops.buildLog(context, { stack }))).events, [{ type: 'build_output', text: 'built' }]);
  assert.match((await ops.setPreviews(context, { stack, state: 'on' })).summary, /without data or secrets/);
  assert.deepEqual((await ops.listPreviews(context, { stack })).previews, []);
  await ops.pauseStack(context, { stack });
  const { request } = await ops.resumeStack(context, { stack });
  assert.equal((await ops.stackWebhook(context, { stack })).url, 'https://cloud.example/v1/webhooks/shop');
  const { kv } = await context.store.get(keyOf('demo', 'stack', stack));
  const attempt = { commit, request, since, state: 'needs_grant', stack_revision: kv?.modRevision };
  await putAs(context, keyOf('demo', 'stack-status', stack), { stack, attempt });
  const wait = async () =>
    (await settle(context, collect(ops.waitCommit(context, { stack, request, timeoutMs: 1000 })))).result.outcome;
  assert.deepEqual([await wait(), await ops.commitNotes(context, { stack })], ['failed', []]);
  assert.deepEqual((await collect(ops.approveCommit(context, { stack, commit }))).result, { request, commit });
  assert.equal(await wait(), 'timed_out');
  assert.equal(await ops.disconnectStack(context, { stack }), true);
  const app = { stack: 'blog', image: 'ghost:6' };
  assert.equal((await collect(ops.diffGenerated(context, app))).result.changes[0]?.action, 'create');
  await collect(ops.deployGenerated(context, app));
};
