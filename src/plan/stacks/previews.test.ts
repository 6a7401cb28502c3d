import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GitSource, Stack } from '#model/core/generated.ts';
import type { PullRequest } from '#model/stacks/git.ts';
import { planPreviews, previewName, previewSettingsOf, previewSourceOf } from './previews.ts';
import { ownPullRequests } from './pull-requests.ts';

const git: GitSource = { url: 'https://git.example/ada/shop', ref: 'main', request: '1', previews: { limit: 2 } };
const pullOf = (number: number, base = 'main'): PullRequest => ({ number, head: `change-${number}`, base });
const previewOf = (number: number, of = git): Stack => ({
  stack: previewName('shop', number),
  clone: { of: 'shop', is_disposable: true, pull_request: number, created_for: previewSettingsOf(of) },
  source: { git: previewSourceOf(of, pullOf(number), '2') },
});

function planOf(source: GitSource | undefined, previews: Stack[], open: number[] | undefined) {
  const pulls = open?.map((number) => pullOf(number));
  const { toCreate, toDelete, waiting } = planPreviews(source, previews, pulls);
  return { toCreate: toCreate.map(({ number }) => number), toDelete: toDelete.map(({ stack }) => stack), waiting };
}

test('free places go to the newest pull requests, and a preview keeps its place', () => {
  assert.deepEqual(planOf(git, [], [1, 3, 2, 3]), { toCreate: [3, 2], toDelete: [], waiting: [1] });
  assert.deepEqual(planOf(git, [previewOf(1)], [1, 2, 3]), { toCreate: [3], toDelete: [], waiting: [2] });
});

test('the place of a closed pull request is free only after its preview is deleted', () => {
  const plan = planOf(git, [previewOf(1), previewOf(2)], [2, 3]);
  assert.deepEqual(plan, { toCreate: [], toDelete: ['shop-pr-1'], waiting: [] });
});

test('a lower limit deletes the oldest previews', () => {
  const plan = planOf({ ...git, previews: { limit: 1 } }, [previewOf(1), previewOf(2)], [1, 2]);
  assert.deepEqual(plan, { toCreate: [], toDelete: ['shop-pr-1'], waiting: [1] });
});

test('a pull request into another branch gets no preview', () => {
  assert.deepEqual(planPreviews(git, [], [pullOf(1, 'staging')]).toCreate, []);
  assert.equal(planPreviews({ ...git, ref: 'refs/heads/main' }, [], [pullOf(1)]).toCreate.length, 1);
});

test('unknown pull requests delete no preview, unless its stack has none any more', () => {
  const { previews: _previews, ...off } = git;
  assert.deepEqual(planOf(git, [previewOf(1)], undefined).toDelete, []);
  assert.deepEqual(planOf(off, [previewOf(1)], undefined).toDelete, ['shop-pr-1']);
  assert.deepEqual(planOf(undefined, [previewOf(1)], undefined).toDelete, ['shop-pr-1']);
});

test('a preview with data that is no longer chosen is deleted before it is created again', () => {
  const withData = previewOf(1, { ...git, previews: { limit: 2, data_from: 'shop' } });
  assert.deepEqual(planOf(git, [withData], [1]), { toCreate: [], toDelete: ['shop-pr-1'], waiting: [] });
});

test('an interrupted creation or deletion is continued', () => {
  const { source: _source, ...unconnected } = previewOf(1);
  assert.deepEqual(planOf(git, [unconnected], [1]).toCreate, [1]);
  assert.partialDeepStrictEqual(planOf(git, [{ ...unconnected, cancelled: 1 }], [1]), { toDelete: ['shop-pr-1'] });
});

test('a preview follows only the branch, and has no previews, rehearsals or pause of its parent', () => {
  const paused = { by: 'ada', at: '2026-12-01T00:00:00Z', cause: 'pause' } as const;
  const source = previewSourceOf({ ...git, path: 'app', rehearses: true, paused }, pullOf(1), '2');
  assert.deepEqual(source, { url: git.url, path: 'app', ref: 'refs/heads/change-1', request: '2' });
});

test('only a pull request from a branch of the repository itself counts', () => {
  const itemOf = (number: unknown, ref: string, repo: object | null) => ({
    number,
    head: { ref, repo },
    base: { ref: 'main', repo: { id: 1 } },
  });
  const items = [
    itemOf(1, 'cart', { id: 1 }),
    itemOf(2, 'cart', { id: 2 }),
    itemOf(3, 'cart', null),
    itemOf(4, 'refs/pull/4/head', { id: 1 }),
    itemOf(5, '--upload-pack=x', { id: 1 }),
    itemOf('../6', 'cart', { id: 1 }),
    { number: 7, head: { ref: 'cart' }, base: { ref: 'main' } },
    null,
  ];
  assert.deepEqual(ownPullRequests(items), [{ number: 1, head: 'cart', base: 'main' }]);
});
