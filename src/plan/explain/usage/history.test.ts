import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  hourMs,
  linesOfHistory,
  loadOfMinute,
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
import { continueReading, type InstanceReading, type Sample, type Usage } from './usage.ts';

const web = { stack: 'shop', service: 'web', route: '' };

/** A node with these sums in consecutive steps. */
function nodeWith(stepMs: number, ...steps: (Sums | undefined)[]): NodeHistory {
  const points = steps.flatMap((sums, at) => (sums ? [{ atMs: at * stepMs, sums }] : []));
  return { stepMs, points, series: points.map(({ atMs, sums }) => ({ ...web, sums, first_ms: atMs, last_ms: atMs })) };
}

function merge(untilMs: number, ...nodes: NodeHistory[]) {
  const query = { sinceMs: 0, untilMs, stepMs: nodes[0]?.stepMs ?? minuteMs };
  return mergeHistories('services', query, new Map(nodes.map((node, at) => [`n${at}`, node])), untilMs);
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
    [
      { memory_bytes: 5, requests: 6, errors: 1, requests_per_s: 0.1 },
      {},
      { requests: 0, errors: 0, requests_per_s: 0 },
    ],
  );
  assert.deepEqual(merge(minuteMs, nodeWith(minuteMs, { minutes: 1, memory_bytes: 5 })).rows, [
    { stack: 'shop', service: 'web', memory_bytes: 5 },
  ]);
});

test('replicas are added, a service that moves counts once, and an hour that has just begun is not diluted', () => {
  const memoryOf = (...nodes: Sums[]) =>
    merge(hourMs, ...nodes.map((sums) => nodeWith(hourMs, sums))).points[0]?.memory_bytes;
  assert.equal(memoryOf({ minutes: 60, memory_bytes: 600 }, { minutes: 60, memory_bytes: 600 }), 20);
  assert.equal(memoryOf({ minutes: 20, memory_bytes: 200 }, { minutes: 60, memory_bytes: 400 }), 10);
  assert.equal(memoryOf({ minutes: 2, memory_bytes: 20 }), 10);
});

test('while the node that counts the requests is down, they are unknown, even if another node measures', () => {
  const idle = { minutes: 1 };
  const busy = { minutes: 1, requests: 6 };
  const { points } = merge(
    3 * minuteMs,
    nodeWith(minuteMs, busy, undefined, idle),
    nodeWith(minuteMs, idle, idle, undefined),
  );
  assert.deepEqual(
    points.map((point) => point.requests),
    [6, undefined, 0],
  );
});

test('an average is of the time in which the service ran, on one node, on two at once, or on one after the other', () => {
  const idle = { minutes: 60 };
  const ran = (minutes: number): Sums => ({ minutes: 60, running_minutes: minutes, memory_bytes: 10 * minutes });
  const memoryOf = (...nodes: Sums[][]) => {
    const histories = nodes.map((steps) => nodeWith(hourMs, ...steps));
    const answers = histories.map((history) => ({
      ...history,
      series: history.series.filter(({ sums }) => sums.running_minutes),
    }));
    const { points, rows } = merge(3 * hourMs, ...answers);
    return [rows[0]?.memory_bytes, points[1]?.memory_bytes];
  };
  assert.deepEqual(memoryOf([idle, ran(10), idle]), [10, 10]);
  assert.deepEqual(memoryOf([idle, ran(60), idle], [idle, ran(60), idle]), [20, 20]);
  assert.deepEqual(memoryOf([ran(60), ran(20), idle], [idle, ran(40), ran(60)]), [10, 10]);
});

/**
 * An instance of `web` that has used half a processor, 100 bytes of memory, and 10 bytes a second of the network for
 * this time.
 */
function runOf(instanceId: string, ageS: number, usage?: Usage): InstanceReading {
  const reading = continueReading(
    undefined,
    instanceId,
    usage ?? { cpuS: ageS / 2, memoryBytes: 100, sentBytes: 10 * ageS },
  );
  return { service: 'web', instanceId, resources: {}, ageMs: ageS * 1000, ...reading };
}

/**
 * Returns the CPU, memory and network usage of `web`, from the instances that ran at the ends of consecutive minutes.
 */
function averagesOf(...minutes: InstanceReading[][]) {
  const node = continueReading(undefined, 'node', {});
  const samples = minutes.map(
    (runs, at): Sample => ({
      atMs: at * minuteMs,
      node,
      disks: [],
      instances: new Map(runs.map((run) => [run.instanceId, run])),
    }),
  );
  const steps = samples.slice(1).map((after, at) => {
    const load = loadOfMinute(samples[at] ?? after, after);
    const [, service] = seriesOfMinute({
      load,
      requests: [],
      restarted: [],
      routes: new Map(),
      stacks: new Map([['web', 'shop']]),
    });
    return { minutes: 1, running_minutes: 0, ...service?.sums };
  });
  const [row] = merge(steps.length * minuteMs, nodeWith(minuteMs, ...steps)).rows;
  return [row?.cpu_millicores, row?.memory_bytes, row?.network_sent_bytes_per_s];
}

test('a short job and a crash loop have the averages of the time in which they ran', () => {
  assert.deepEqual(averagesOf([], [runOf('a', 10)], [runOf('a', 70)], []), [500, 100, 10]);
  assert.deepEqual(averagesOf([], [runOf('a', 2)]), [500, 100, 10]);
  assert.deepEqual(averagesOf([runOf('a', 5)], [runOf('b', 30)], [runOf('c', 7)], [runOf('d', 61)]), [500, 100, 10]);
});

test('the busy start of a replica counts only for its seconds, and a shared network adds no earlier traffic', () => {
  const starting = { ...runOf('b', 6, { cpuS: 6, memoryBytes: 100, sentBytes: 1e9 }), sharesNetwork: true };
  assert.deepEqual(averagesOf([runOf('a', 600)], [runOf('a', 660), starting]), [600, 200, 10]);
});

test('a failed measurement, and the first one of an old instance, lower no average', () => {
  const minutes = [
    [],
    [runOf('a', 600)],
    [runOf('a', 660)],
    [runOf('a', 720, {})],
    [runOf('a', 780)],
    [runOf('a', 840)],
  ];
  assert.deepEqual(averagesOf(...minutes), [500, 100, 10]);
});

test('percentiles come from the requests of all nodes, not from their percentiles', () => {
  const [row] = merge(minuteMs, nodeWith(minuteMs, requestsOf(980, 3)), nodeWith(minuteMs, requestsOf(20, 700))).rows;
  assert.deepEqual([row?.latency_p50_ms, row?.latency_p95_ms, row?.latency_p99_ms], [2.8, 3.9, 720]);
  assert.deepEqual(
    [latencyOf({}, 0.5), latencyOf(requestsOf(1, 1e9), 1), latencyOf(requestsOf(1, 0), 1)],
    [undefined, 33_000, 1],
  );
});

test('a longer range has longer steps', () => {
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
    seriesOfMinute({ requests, routes, restarted: [], stacks: new Map() }).map((series) => [
      series.service,
      series.route,
      series.sums.requests,
    ]),
    [
      ['web', 'shop.example/', 1],
      ['web', '', 2],
      ['other', '', 1],
    ],
  );
  assert.deepEqual(
    parseRequests({ ...web, sums: { requests: 1, errors: 1e15, minutes: 5, memory_bytes: 1 } })?.sums,
    sums,
  );
  assert.equal(parseRequests({ ...web, service: '', sums }), undefined);
  assert.deepEqual([undefined, 'no_endpoint', 'access_denied', 'overloaded'].map(countsForService), [
    true,
    true,
    false,
    false,
  ]);
});
