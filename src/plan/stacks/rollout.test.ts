import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Deployment, GitSource, Service, Stack, StackStatus } from '#model/core/generated.ts';
import { revisionsAfter } from './deployments.ts';
import { afterReady, failureOf, rolloutMs, rolloutStep } from './rollout.ts';

const since = '2026-12-01T00:00:00Z';
const startMs = Date.parse(since);
const commit = 'b';
const good: Partial<Deployment> = { origin: { type: 'commit', commit: 'a' } };
const bad: Partial<Deployment> = { origin: { type: 'commit', commit }, services: ['shop-web'] };
const rollback: Partial<Deployment> = { origin: { type: 'rollback', to: 1 } };
const restoring = { failure: { commit, deployment: 2, message: 'it crashes', since, is_restoring: true } };

/** `history`: oldest first. The first deployment has become ready. */
function stepOf(
  history: Partial<Deployment>[],
  status: Partial<StackStatus> = {},
  more: Partial<GitSource> = {},
  afterMs = 120_000,
) {
  const deployments = history
    .map(
      (one, at) =>
        ({ number: at + 1, created_at: since, created_by: 'git/shop', state: 'written', ...one }) as Deployment,
    )
    .reverse();
  const record = {
    stack: 'shop',
    deployments,
    source: { git: { url: 'https://git.example/shop', ref: 'main', request: 'r', ...more } },
  };
  return rolloutStep({ record, revision: 1, status: { stack: 'shop', restore_to: 1, ...status } }, startMs + afterMs);
}

test('a wait has the services of all commits that are not ready yet, and a deadline from the records', () => {
  assert.deepEqual(stepOf([good, { ...good, services: ['shop-db'] }, bad, { origin: { type: 'pull' } }]), {
    type: 'wait',
    commit,
    deployment: 3,
    services: ['shop-web', 'shop-db'],
    untilMs: startMs + rolloutMs,
  });
  assert.equal(stepOf([good, { origin: { type: 'variables' }, services: ['shop-web'] }]), undefined);
});

test('a commit that was written in part fails unless its attempt will complete it in time', () => {
  const history = [good, { ...bad, state: 'writing' as const }];
  const status = { attempt: { commit, request: 'r', since, state: 'building' as const } };
  const paused = { paused: { by: 'anna', at: since, cause: 'pause' as const } };
  const steps = [
    stepOf(history, {}, {}, 0),
    stepOf(history, status),
    stepOf(history, status, paused),
    stepOf(history, status, {}, rolloutMs),
  ];
  assert.deepEqual(
    steps.map((one) => one?.type),
    [undefined, undefined, 'fail', 'fail'],
  );
});

test("a rollback that was killed is repeated, and none replaces a user's deployment or a later commit", () => {
  assert.deepEqual(stepOf([good, bad, { ...rollback, state: 'incomplete' }], restoring), {
    type: 'restore',
    commit,
    to: 1,
  });
  assert.deepEqual(stepOf([good, bad, rollback], restoring), { type: 'end', commit, to: 1 });
  for (const later of [good, { ...rollback, created_by: 'anna', state: 'incomplete' as const }])
    assert.deepEqual(stepOf([good, bad, later], restoring), { type: 'end', commit, to: undefined });
});

test('a first commit that has failed is observed again after a variable is set, once', () => {
  const later = '2026-12-01T01:00:00Z';
  const history = [bad, { origin: { type: 'variables' as const }, created_at: later }];
  const attempt = { commit, request: 'r', since, state: 'failed' as const, message: 'it crashes' };
  const failed = (at: string) => ({
    restore_to: 0,
    attempt,
    failure: { commit, deployment: 1, message: 'it crashes', since: at, is_restoring: false },
  });
  assert.partialDeepStrictEqual(stepOf(history, failed(since)), {
    type: 'wait',
    untilMs: Date.parse(later) + rolloutMs,
  });
  assert.equal(stepOf(history, failed(later)), undefined);
  assert.deepEqual(afterReady({ stack: 'shop', ...failed(since) }, commit, 2, later), {
    stack: 'shop',
    restore_to: 2,
    attempt: { commit, request: 'r', since: later, state: 'deployed' },
  });
});

test("a user's stop, hotfix or deletion prevents a rollback, even after a pull; scaling and a half-written deployment do not", () => {
  const web = { name: 'shop-web', ports: {}, run: { image: 'web:1' } } as Service;
  const fixed = { ...web, run: { image: 'web:2' } };
  const record = { stack: 'shop', revisions: revisionsAfter({ stack: 'shop' }, { type: 'commit' }, [{ record: web }]) };
  const restores = (services: Service[], stack: Stack = record) =>
    failureOf(stack, { awaited: ['shop-web', 'shop-dropped'], problem: 'it crashes', services })?.is_restoring;
  assert.deepEqual([restores([web]), restores([{ ...web, replicas: 3 }])], [true, true]);
  assert.deepEqual([restores([{ ...web, stopped: true }]), restores([fixed]), restores([])], [false, false, false]);
  const pulled = (base: Service) => ({
    ...record,
    revisions: revisionsAfter(record, { type: 'pull' }, [{ base, record: fixed }]),
  });
  assert.deepEqual([restores([fixed], pulled(web)), restores([fixed], pulled(fixed))], [true, false]);
  const incomplete = { state: 'incomplete', services: ['shop-web'] } as Deployment;
  const halfWritten = { ...pulled(web), deployments: [incomplete] };
  assert.equal(restores([web], halfWritten), true);
  for (const changes of [[], [{ base: web, record: web }]])
    assert.equal(
      restores([web], { stack: 'shop', revisions: revisionsAfter(halfWritten, { type: 'pull' }, changes) }),
      true,
    );
});
