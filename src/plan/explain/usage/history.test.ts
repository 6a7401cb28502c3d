import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  hourMs,
  linesOfHistory,
  mergeHistories,
  minuteMs,
  type NodeHistory,
  parseHistory,
  parseRequests,
  seriesOfMinute,
  stepFor,
  type Sums,
} from './history.ts';
import { countRequest, countsForService, latencyOf, type RequestSums } from './requests.ts';

const web = { stack: 'shop', service: 'web', route: '' };

/** A node with these sums in consecutive steps. */
function nodeWith(stepMs: number, ...steps: (Sums | undefined)[]): NodeHistory {
  const points = steps.flatMap((sums, at) => (sums ? [{ atMs: at * stepMs, sums }] : []));
  return { stepMs, points, series: points.map(({ atMs, sums }) => ({ ...web, sums, first_ms: atMs, last_ms: atMs })) };
}

function merge(untilMs: number, ...nodes: NodeHistory[]) {
  return mergeHistories('services', { sinceMs: 0, untilMs, stepMs: minuteMs }, new Map(nodes.map((one, at) => [`n${at}`, one])));
}

function requestsOf(count: number, headMs: number): RequestSums {
  const sums = {};
  for (let at = 0; at < count; at++) countRequest(sums, false, headMs);
  return sums;
}

test('a minute without a measurement is a gap, and one without requests has none', () => {
  const { points } = merge(
    3 * minuteMs,
    nodeWith(minuteMs, { minutes: 1, memory_bytes: 5, requests: 6, errors: 1 }, undefined, { minutes: 1 }),
  );
  assert.deepEqual(
    points.map(({ at: _at, ...figures }) => figures),
    [{ memory_bytes: 5, requests: 6, errors: 1, requests_per_s: 0.1 }, {}, { requests: 0, errors: 0, requests_per_s: 0 }],
  );
  assert.deepEqual(merge(minuteMs, nodeWith(minuteMs, { minutes: 1, memory_bytes: 5 })).rows, [
    { stack: 'shop', service: 'web', memory_bytes: 5 },
  ]);
});

test('replicas are added, a service that moves counts once, and an hour that has just begun is not diluted', () => {
  const memoryOf = (...nodes: Sums[]) => merge(hourMs, ...nodes.map((sums) => nodeWith(hourMs, sums))).points[0]?.memory_bytes;
  assert.equal(memoryOf({ minutes: 60, memory_bytes: 600 }, { minutes: 60, memory_bytes: 600 }), 20);
  assert.equal(memoryOf({ minutes: 20, memory_bytes: 200 }, { minutes: 60, memory_bytes: 400 }), 10);
  assert.equal(memoryOf({ minutes: 2, memory_bytes: 20 }), 10);
});

test('while the node that counts the requests is down, they are unknown, even if another node measures', () => {
  const [idle, busy] = [{ minutes: 1 }, { minutes: 1, requests: 6 }];
  const { points } = merge(3 * minuteMs, nodeWith(minuteMs, busy, undefined, idle), nodeWith(minuteMs, idle, idle, undefined));
  assert.deepEqual(
    points.map((one) => one.requests),
    [6, undefined, 0],
  );
});

test('an average is of the time in which the service ran, on one node, on two at once, or on one after the other', () => {
  const idle = { minutes: 60 };
  const ran = (minutes: number): Sums => ({ minutes: 60, running_minutes: minutes, memory_bytes: 10 * minutes });
  const memoryOf = (...nodes: Sums[][]) => {
    const histories = nodes.map((steps) => nodeWith(hourMs, ...steps));
    const answers = histories.map((one) => ({ ...one, series: one.series.filter(({ sums }) => sums.running_minutes) }));
    const { points, rows } = merge(3 * hourMs, ...answers);
    return [rows[0]?.memory_bytes, points[1]?.memory_bytes];
  };
  assert.deepEqual(memoryOf([idle, ran(10), idle]), [10, 10]);
  assert.deepEqual(memoryOf([idle, ran(60), idle], [idle, ran(60), idle]), [20, 20]);
  assert.deepEqual(memoryOf([ran(60), ran(20), idle], [idle, ran(40), ran(60)]), [10, 10]);
});

test('percentiles come from the requests of all nodes, not from their percentiles', () => {
  const [row] = merge(minuteMs, nodeWith(minuteMs, requestsOf(980, 3)), nodeWith(minuteMs, requestsOf(20, 700))).rows;
  assert.deepEqual([row?.latency_p50_ms, row?.latency_p95_ms, row?.latency_p99_ms], [2.8, 3.9, 720]);
  assert.deepEqual([latencyOf({}, 0.5), latencyOf(requestsOf(1, 1e9), 1), latencyOf(requestsOf(1, 0), 1)], [undefined, 33_000, 1]);
});

test('a node that has only a coarser resolution sets the step for all', () => {
  const fine = nodeWith(minuteMs, ...Array.from({ length: 10 }, () => ({ minutes: 1, memory_bytes: 1 })));
  const { points, step_s: stepS } = merge(10 * minuteMs, fine, nodeWith(10 * minuteMs, { minutes: 10, memory_bytes: 20 }));
  assert.deepEqual([stepS, points.map((one) => one.memory_bytes)], [600, [3]]);
  assert.deepEqual(
    [6, 24, 168, 720].map((hours) => stepFor(hours * hourMs) / minuteMs),
    [1, 10, 60, 60],
  );
});

test('a hostile node adds no text, no time and no infinite value, and cannot dilute the figures of others', () => {
  const honest = nodeWith(minuteMs, { minutes: 1, memory_bytes: 5 });
  assert.deepEqual(parseHistory(JSON.parse(JSON.stringify(linesOfHistory(honest))) as []), honest);
  assert.equal(parseHistory([{ step_ms: 1 }]), undefined);
  const hostile = parseHistory([
    { step_ms: minuteMs },
    { at_ms: 0, sums: { minutes: 1e9, memory_bytes: 1e308, cpu_millicores: -1, restarts: '<b>', other: 1 } },
    { at_ms: 1e300, sums: { minutes: 1 } },
    { ...web, route: '\u001b[2J', sums: {} },
    { ...web, service: '../x', sums: {} },
  ]);
  assert.deepEqual(merge(minuteMs, honest, hostile ?? assert.fail()), merge(minuteMs, honest));
});

test("only the node's table names a route, and a sidecar can report nothing but requests to services", () => {
  const routes = new Map([['pc-1', { host: 'shop.example', path: '/', service: 'web' }]]);
  const sums = { requests: 1 };
  const requests = [
    { ...web, route: 'pc-1', sums },
    { ...web, route: 'invented', sums },
    { ...web, route: '', sums },
    { ...web, service: 'other', route: 'pc-1', sums },
  ];
  assert.deepEqual(
    seriesOfMinute({ requests, routes, restarted: [], stacks: new Map() }).map((one) => [one.service, one.route, one.sums.requests]),
    [
      ['web', 'shop.example/', 1],
      ['web', '', 2],
      ['other', '', 1],
    ],
  );
  assert.deepEqual(parseRequests({ ...web, sums: { requests: 1, errors: 1e15, minutes: 5, memory_bytes: 1 } })?.sums, sums);
  assert.equal(parseRequests({ ...web, service: '', sums }), undefined);
  assert.deepEqual([undefined, 'no_endpoint', 'access_denied', 'overloaded'].map(countsForService), [true, true, false, false]);
});
