import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommitAttempt, DeploymentStatus, Stack } from '#model/core/generated.ts';
import { latestDeploymentOf, rolloutAsDeployment } from './latest-deployment.ts';

const earlier = '2026-12-01T00:00:00Z';
const later = '2026-12-02T00:00:00Z';
const git = { url: 'https://git.example.org/shop', ref: 'main', request: 'a1' };
const record: Stack = { stack: 'shop', deployment: 1, source: { git } };
const status: DeploymentStatus = {
  stack: 'shop',
  number: 2,
  uid: 'u',
  state: 'rolled_back',
  started_at: earlier,
  since: earlier,
};
const rolledBack = { state: 'rolled back', at: earlier };
const attempt: CommitAttempt = { commit: 'c'.repeat(40), request: 'a1', state: 'failed', since: later };

test('after an automatic rollback the latest deployment is the failed one, and one without a status is queued', () => {
  assert.deepEqual(latestDeploymentOf(record, status, undefined), rolledBack);
  assert.deepEqual(latestDeploymentOf({ ...record, deployment: 3 }, status, undefined), { state: 'queued' });
  assert.equal(latestDeploymentOf({ stack: 'shop' }, undefined, undefined), undefined);
});

test('a later commit whose build runs or has failed counts, although it is no deployment', () => {
  for (const state of ['building', 'failed'] as const)
    assert.deepEqual(latestDeploymentOf(record, status, { ...attempt, state }), {
      state,
      at: later,
      commit: attempt.commit,
    });
});

test('a commit does not count if it has a deployment, is of an earlier request, or is older', () => {
  for (const more of [{ deployment: 2 }, { request: 'b2' }, { since: '2026-11-01T00:00:00Z' }])
    assert.deepEqual(latestDeploymentOf(record, status, { ...attempt, ...more }), rolledBack);
});

test('a commit is not building any more after a pause', () => {
  const paused: Stack = { ...record, source: { git: { ...git, paused: { by: 'anna', at: later, cause: 'pause' } } } };
  assert.deepEqual(latestDeploymentOf(paused, status, { ...attempt, state: 'building' }), rolledBack);
});

test('the complete rollout of a single service counts as succeeded only if it was verified', () => {
  const rollout = { state: 'complete', revision: '0123456789abcdef', since: later } as const;
  assert.deepEqual(rolloutAsDeployment(rollout), { state: 'succeeded', at: later });
  assert.equal(rolloutAsDeployment({ ...rollout, unverified: true }).state, 'unverified');
});
