import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommitAttempt, GitSource, StackStatus } from '#model/core/generated.ts';
import { parseGitUrl } from '#model/stacks/git.ts';
import { apiUrls, dueStatus } from './commit-status.ts';

const at = '2026-12-01T00:00:00Z';
const git: GitSource = { url: 'https://git.example/ada/shop', ref: 'main', request: '1' };

/** Returns the statuses that these steps of attempts cause, if the server accepts each. */
function postsOf(steps: [commit: string, state: CommitAttempt['state']][], source = git): string[] {
  const status: StackStatus = { stack: 'shop' };
  const posts: string[] = [];
  for (const [commit, state] of steps) {
    status.attempt = { commit, state, request: '1', since: at };
    for (let due = dueStatus(source, status); due; due = dueStatus(source, status)) {
      posts.push(`${due.commit} ${due.state}`);
      status.posted = { ...due, request: source.request };
    }
  }
  return posts;
}

test('a commit is pending once, and then gets its outcome, and a later repair', () => {
  const states = ['fetching', 'building', 'deploying', 'failed', 'deployed'] as const;
  assert.deepEqual(postsOf(states.map((state) => ['a', state])), ['a pending', 'a failure', 'a success']);
});

test('a commit that is replaced or paused does not stay pending', () => {
  const posts = postsOf([
    ['a', 'building'],
    ['b', 'deployed'],
    ['c', 'fetching'],
  ]);
  assert.deepEqual(posts, ['a pending', 'a error', 'b success', 'c pending']);
  assert.deepEqual(postsOf([['a', 'building']], { ...git, paused: { by: 'ada', at, cause: 'pause' } }), ['a error']);
});

test('the attempt of an earlier source is not posted to the new one', () => {
  assert.deepEqual(postsOf([['a', 'deployed']], { ...git, request: '2' }), []);
});

test("the API is on the repository's own server, except for github.com, and never without HTTPS", () => {
  const urlsOf = (url: string): string[] => apiUrls(parseGitUrl(url), 'statuses/c');
  assert.deepEqual(urlsOf('https://github.com/ada/shop.git'), ['https://api.github.com/repos/ada/shop/statuses/c']);
  assert.deepEqual(urlsOf('https://ada@git.example:3000/gitea/ada/shop/'), [
    'https://git.example:3000/gitea/api/v1/repos/ada/shop/statuses/c',
    'https://git.example:3000/gitea/api/v3/repos/ada/shop/statuses/c',
  ]);
  for (const origin of ['https://github.com:8443', 'https://github.com.example', 'https://git.example'])
    for (const url of urlsOf(`${origin}//@evil.example/../ada/shop`)) assert.equal(new URL(url).origin, origin);
  for (const url of ['http://git.example/ada/shop', 'git@github.com:ada/shop', 'https://git.example/shop'])
    assert.deepEqual(urlsOf(url), []);
});
