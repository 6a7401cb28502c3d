import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { IngressTable } from '#model/generated.ts';
import { planCaddy, desiredServer } from './caddy.ts';
import { planAgainInMs } from './node.ts';
import { conditionsOf } from './report.ts';
import type { AcmeSettings, CaddySnapshot, NodeSnapshot } from './snapshot.ts';
import { applied, nodeState } from './testing/fixtures.ts';

const hosts = ['shop.com', '*.shop.com', 'shop.internal', '10.0.0.1', 'intranet'];
const table: IngressTable = {
  revision: 3,
  listen: [],
  routes: hosts.map((host) => ({ id: host, host, path: '/', service: 'web', upstream_addr: '127.0.0.1:1', created_revision: 1 })),
};
const secure = [':80', ':443'];
const privateCa: AcmeSettings = { directory: 'https://ca.internal/dir', ca_file: '/ca.pem' };

function serving(change: Partial<CaddySnapshot>): NodeSnapshot {
  const base = nodeState({});
  const up = { process: { known: true, value: { state: 'running' } }, running: { known: true, value: { admin: {} } } } as const;
  return { ...base, caddy: { ...base.caddy, ...up, table, ...change } };
}

test('on port 443 only names that a public CA can check get a certificate and a redirect to HTTPS', () => {
  const { automatic_https: automatic, routes } = desiredServer(table, { listen: secure }, []);
  assert.deepEqual(automatic, { disable_redirects: true, skip: ['*.shop.com', '10.0.0.1', 'intranet', 'shop.internal'] });
  assert.deepEqual((routes[0] as { match: object[] }).match, [{ protocol: 'http', host: ['shop.com'] }]);
  assert.equal(routes.length, hosts.length + 2);
});

test('without a route, Caddy listens nowhere', () => {
  assert.deepEqual(desiredServer({ ...table, listen: secure, routes: [] }, { listen: secure }, []).listen, []);
});

test('a host that has no certificate yet stays on HTTP, and the node reports it', () => {
  const more = { ...table, routes: table.routes.map((route) => ({ ...route, host: route.host.replace('*.shop', 'www.shop') })) };
  const snapshot = serving({ table: more, listen: secure, certified: new Set(['shop.com']) });
  const { routes } = desiredServer(more, snapshot.caddy, []);
  assert.deepEqual((routes[0] as { match: object[] }).match, [{ protocol: 'http', host: ['shop.com'] }]);
  const reported = conditionsOf(snapshot, { actions: [], blocked: [] }).find(({ type }) => type === 'https_pending');
  assert.equal(reported?.message, 'no certificate yet, HTTP only: www.shop.com');
  assert.equal(planAgainInMs(snapshot, []), 5000);
  const all = serving({ table: more, listen: secure, certified: new Set(['shop.com', 'www.shop.com']) });
  assert.deepEqual(conditionsOf(all, { actions: [], blocked: [] }), []);
});

test('a configured ACME server gets orders for private names too, but never for wildcards and addresses', () => {
  const { automatic_https: automatic } = desiredServer(table, { listen: secure, acme: privateCa }, []);
  assert.deepEqual(automatic, { disable_redirects: true, skip: ['*.shop.com', '10.0.0.1'] });
});

test('without port 443 there are no certificates and no redirects', () => {
  const { automatic_https: automatic, routes } = desiredServer(table, { listen: [':80'], acme: privateCa }, []);
  assert.deepEqual(automatic, { disable: true });
  assert.equal(routes.length, hosts.length + 1);
});

test('the ACME server is written together with the routes, and again when it changes', () => {
  const first = serving({ listen: secure, acme: privateCa });
  const [write] = planCaddy(first).actions;
  assert.ok(write?.kind === 'put_routes');
  assert.match(JSON.stringify(write.value), /"ca":"https:\/\/ca\.internal\/dir","trusted_roots_pem_files":\["\/ca\.pem"\]/);
  assert.match(JSON.stringify(write.value), /photoncloud-to-https/);
  const done = applied(first, write);
  assert.deepEqual(planCaddy(done).actions, []);
  const without = { ...done, caddy: { ...done.caddy } };
  delete without.caddy.acme;
  const [removal] = planCaddy(without).actions;
  assert.doesNotMatch(JSON.stringify(removal), /ca\.internal/);
  assert.match(JSON.stringify(removal), /photoncloud-to-https/);
});

test('an external Caddy keeps its own settings for certificates', () => {
  const theirs = { apps: { tls: { automation: {} } } };
  const [write] = planCaddy(serving({ mode: 'external', listen: secure, running: { known: true, value: theirs } })).actions;
  assert.equal(write?.kind === 'put_routes' && write.path, 'apps/http/servers/photoncloud');
});
