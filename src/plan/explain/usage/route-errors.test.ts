import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failingRoutesIn } from '#plan/core/route-reports.ts';
import { parseRequests } from './history.ts';
import { type CountedRequests, countForInstance } from './requests.ts';
import { advanceHistories, resumeHistories, routeErrorConditions, type RouteHistories } from './route-errors.ts';

const routes = [{ id: 'pc-1', path: '/', service: 'web' }];
const since = '2026-01-01T00:00:00Z';

/** Counts the requests of a minute: `ok`, or the target of one that fails. */
function counted(requests: string, instance = 'web-0', service = 'web'): CountedRequests {
  const row = { stack: '', service, route: 'pc-1', sums: {} };
  for (const request of requests.split(' ').filter(Boolean)) countForInstance(row, instance, request !== 'ok', request);
  return parseRequests(row) ?? assert.fail();
}

const conditionsOf = (histories: RouteHistories) =>
  routeErrorConditions(histories, routes).map((condition) => ({ ...condition, since }));

/** Returns a character for each minute: `X` if the route fails after it. */
function timeline(minutes: string[], start: RouteHistories = new Map()): string {
  let histories = start;
  return minutes
    .map((minute) => {
      histories = advanceHistories(histories, [counted(minute)], routes);
      return conditionsOf(histories).length > 0 ? 'X' : '.';
    })
    .join('');
}

const times = (count: number, minute: string): string[] => Array.from({ length: count }, () => minute);
const failure = times(3, '/');

function historiesAfter(minutes: CountedRequests[][]): RouteHistories {
  return minutes.reduce<RouteHistories>((histories, rows) => advanceHistories(histories, rows, routes), new Map());
}

test('a site with few visitors fails after three errors in three minutes or more', () => {
  assert.equal(timeline(['ok', '/', '/', '/']), '...X');
  assert.equal(timeline(['ok', '/a /favicon.ico', '', '', '/b']), '....X');
  assert.equal(timeline(times(3, '/hook')), '..X', 'no request has ever succeeded');
});

test('a busy site fails although a few static files are served', () => {
  assert.equal(timeline(times(3, `${'/a /b '.repeat(10)}ok`)), '..X');
});

test('single errors, and a burst across the end of a minute, are no failure', () => {
  assert.doesNotMatch(timeline(['/', ...times(5, ''), '/', 'ok', '/', ...times(15, ''), '/', '', '/']), /X/);
  assert.doesNotMatch(timeline(['/ /a /b', '/ /a /b', '', '', 'ok']), /X/);
});

test('a scanner at one broken path is no failure while other requests succeed, even if they are rare', () => {
  const scan = '/broken?a /broken?b '.repeat(500);
  assert.doesNotMatch(timeline(times(20, `${scan}ok`)), /X/);
  assert.doesNotMatch(timeline(['ok', ...times(10, scan), 'ok', ...times(10, scan)]), /X/);
});

test('a failure ends three minutes after its last error if requests succeed, and after fifteen without visitors', () => {
  assert.equal(timeline([...failure, 'ok', '', '']), '..XXX.');
  assert.equal(timeline([...failure, 'ok /broken', '/broken', '/broken', '/broken']), '..XXX..');
  assert.equal(timeline([...failure, ...times(15, '')]), `..${'X'.repeat(15)}.`);
});

test('a failure does not flap with an occasional success, or with pauses between visitors', () => {
  assert.match(timeline([...failure, 'ok', '/ /a', '/ /a ok', ...times(10, ''), '/', '', 'ok', '/ /a']), /^\.\.X+$/);
});

test('the condition stays the same while the counts change, and after a restart of the agent', () => {
  const first = conditionsOf(historiesAfter(failure.map((minute) => [counted(minute)])));
  assert.deepEqual(conditionsOf(historiesAfter([...failure, '/a /b /c'].map((minute) => [counted(minute)]))), first);
  assert.deepEqual(conditionsOf(resumeHistories(first)), first);
  assert.equal(timeline(['', 'ok', ''], resumeHistories(first)), 'XX.');
});

test('the workers of a sidecar count together, instances apart, and other services not at all', () => {
  const failing = (rows: CountedRequests[]) => failingRoutesIn(conditionsOf(historiesAfter([rows, rows, rows])));
  assert.deepEqual(failing([counted('/'), counted('ok')]), []);
  assert.deepEqual(failing([counted('/'), counted('ok', 'web-1')]), [{ route: 'pc-1', instance: 'web-0' }]);
  assert.deepEqual(failing([counted('/', 'api-0', 'api')]), []);
});

test('a removed route is forgotten', () => {
  assert.equal(advanceHistories(historiesAfter(failure.map((minute) => [counted(minute)])), [], []).size, 0);
});
