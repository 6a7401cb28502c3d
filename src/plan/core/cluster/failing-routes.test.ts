import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Node, ServiceInstance } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { recordRules } from '#plan/access/record-rules.ts';
import type { StackScope } from '#plan/access/stack-scope.ts';
import { obstaclesOf } from '#plan/apps/rollouts/progress.ts';
import type { ClusterTables } from './snapshot.ts';
import { findFailingRoutes } from './failing-routes.ts';

const since = '2026-01-01T00:00:00Z';

function nodeWith(routes: string[], roles = ['ingress']): Node {
  const conditions = [{ type: 'route_errors', ...explain('route_errors', { routes }), since }];
  return { node_id: 'a', ip: '10.0.0.1', roles, conditions };
}

function failingHosts(node: Node, instance: Partial<ServiceInstance> = {}, isAlive = true): unknown[] {
  const routes = ['web', 'api'].map((service) => ({
    id: `pc-${service}`,
    host: `${service}.example`,
    path: '/',
    service,
  }));
  const tables = {
    nodes: new Map([['a', { record: node }]]),
    liveness: new Map(isAlive ? [['a', {}]] : []),
    ingress: new Map([['a', { record: { routes } }]]),
    instances: new Map([['web', new Map([['web-0', { record: { state: 'ready', ...instance } }]])]]),
  } as unknown as ClusterTables;
  return [...findFailingRoutes(tables)].map(([service, { details }]) => [service, details?.['host']]);
}

test("a report counts only from a live ingress node, for a route of its table and an instance of the route's service", () => {
  assert.deepEqual(failingHosts(nodeWith(['pc-web web-0'])), [['web', 'web.example']]);
  assert.deepEqual(failingHosts(nodeWith(['pc-web web-0'], ['worker'])), []);
  assert.deepEqual(failingHosts(nodeWith(['pc-web web-0']), {}, false), []);
  assert.deepEqual(failingHosts(nodeWith(['pc-other web-0', 'pc-api web-0', 'nonsense'])), []);
});

test('a report does not count for an instance that is replaced, stopped or not ready', () => {
  assert.deepEqual(failingHosts(nodeWith(['pc-web web-previous'])), []);
  for (const instance of [{ state: 'unhealthy' }, { state: 'draining' }, { desired: 'stopped' }] as const)
    assert.deepEqual(failingHosts(nodeWith(['pc-web web-0']), instance), []);
});

test('a role for stacks does not see the report of a node', () => {
  const scope = { services: () => [] } as unknown as StackScope;
  assert.deepEqual(recordRules.node.redact?.(scope, nodeWith(['pc-web web-0'])).conditions, []);
});

test('a failing route is no obstacle of a rollout', () => {
  const conditions = [{ type: 'route_fails', ...explain('route_fails', { host: 'web.example', path: '/' }), since }];
  const status = { observed_mod_revision: 1, desired: 1, ready: 1, updated: 1, blocked: [], conditions };
  assert.deepEqual(obstaclesOf('web', status, []), []);
});
