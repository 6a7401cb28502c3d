import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import type { RouteAnswer, RouteRequest } from '#plan/explain/doctor/ingress.ts';
import { putAs, opContext } from '#ops/testing/context.ts';
import { diagnoseCluster } from './diagnose.ts';

const unrouted = { status: 404, code: 'no_route' };

/** The findings for one node with two routes, and the requests that it got. */
async function diagnose(
  listen: string[],
  answer: (request: RouteRequest) => RouteAnswer,
  applied = 2,
  features = ['stream_close_delay'],
) {
  const context = opContext();
  const route = (host: string) => ({
    id: host,
    host,
    path: '/a',
    service: 'web',
    upstream_addr: '10.0.0.1:1',
    created_revision: 1,
  });
  await putAs(context, keyOf('demo', 'ingress', 'n1'), {
    revision: 2,
    listen: [],
    routes: ['x.example', '*.y.example'].map(route),
  });
  const node = {
    node_id: 'n1',
    ip: '10.0.0.1',
    roles: ['ingress'],
    ingress_revision: applied,
    caddy: { listen, features },
  };
  await putAs(context, keyOf('demo', 'node', 'n1'), node);
  const requests: string[] = [];
  const fetchRoute = (request: RouteRequest): Promise<RouteAnswer> => {
    requests.push(`${request.address}:${request.port} ${request.host}`);
    return Promise.resolve(answer(request));
  };
  const findings = await diagnoseCluster({ ...context, fetchRoute }, { topics: ['ingress'] });
  return { findings, results: findings.map(({ result }) => result), requests };
}

test('after a redirect to HTTPS, the answer over HTTPS decides', async () => {
  const { findings, requests } = await diagnose([':80', ':443'], ({ host, isSecure }) => {
    if (host === '_doctor') return unrouted;
    if (host !== 'x.example') return { status: 401 };
    return isSecure ? { status: 503, code: 'no_endpoint' } : { status: 308, location: 'https://x.example/a' };
  });
  assert.deepEqual(requests.slice(1), [
    '10.0.0.1:80 x.example',
    '10.0.0.1:80 photoncloud-doctor.y.example',
    '10.0.0.1:443 x.example',
  ]);
  assert.partialDeepStrictEqual(findings, [
    { result: 'fail', message: 'could not fetch x.example/a through node n1: status 503 (no_endpoint)' },
  ]);
  assert.equal(findings.length, 1);
});

test('a node passes only if its Caddy responds, with the current routes', async () => {
  const working = ({ host }: RouteRequest): RouteAnswer => (host === '_doctor' ? unrouted : { status: 200 });
  assert.deepEqual((await diagnose([':8080'], working)).results, ['pass']);
  assert.deepEqual((await diagnose([':8080'], working, 1)).results, ['fail']);
  assert.deepEqual((await diagnose([':8080'], () => unrouted)).results, ['fail', 'fail']);
  for (const answer of [{ status: 200 }, { problem: 'refused' }])
    assert.deepEqual((await diagnose([':80'], () => answer)).results, ['fail']);
});

test('a node cannot send the requests to another address', async () => {
  const { requests, results } = await diagnose(['127.0.0.1:2019'], () => unrouted);
  assert.deepEqual([requests, results], [[], ['warn']]);
});

test('a node with Caddy 2.6 gets a warning that says how to replace it', async () => {
  const working = ({ host }: RouteRequest): RouteAnswer => (host === '_doctor' ? unrouted : { status: 200 });
  const { findings, results } = await diagnose([':80'], working, 2, []);
  assert.deepEqual(results, ['pass', 'warn']);
  assert.match(findings[1]?.advice ?? '', /apt install caddy\/trixie-backports/);
  assert.match(findings[1]?.advice ?? '', / \/opt\/photoncloud\/current\/\S+\/install\.md#/);
});
