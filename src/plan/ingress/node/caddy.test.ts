import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { IngressTable } from '#model/core/generated.ts';
import { accountsProblem } from './basic-auth.ts';
import { desiredPems, desiredServer, planCaddy } from './caddy.ts';
import type { CaddySnapshot, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { applied, nodeState } from '#plan/loops/node/testing/fixtures.ts';
import {
  certificateProblem,
  internalVersion,
  planRouteSecrets,
  type RouteCertificate,
  unusableCertificates,
} from './route-secrets.ts';
import { reportUnusable } from './unusable-routes.ts';
import { keptSecrets } from '#plan/apps/instances/secrets.ts';

const hosts = ['shop.com', '*.shop.com', 'shop.internal', '10.0.0.1', 'intranet'];
const table: IngressTable = {
  revision: 3,
  listen: [],
  https: { hosts: [{ host: 'shop.com', tls: 'acme' }], peers: ['10.0.0.2', 'fd00::3'] },
  routes: hosts.map((host) => ({
    id: host,
    host,
    path: '/',
    service: 'web',
    upstream_addr: '127.0.0.1:1',
    created_revision: 1,
  })),
};
const secure = [':80', ':443'];
const files = { certificates: '/certificates', acmeRoots: '/roots.pem' };

function serving(change: Partial<CaddySnapshot>): NodeSnapshot {
  const base = nodeState({});
  const up = {
    process: { known: true, value: { state: 'running' } },
    running: { known: true, value: { admin: {} } },
  } as const;
  return { ...base, caddy: { ...base.caddy, ...up, table, files, ...change } };
}

test('on port 443 Caddy orders certificates only for the hosts with tls acme, and passes their challenges to each peer', () => {
  const { automatic_https: automatic, routes } = desiredServer(table, { listen: secure }, []);
  assert.deepEqual(automatic, {
    disable_redirects: true,
    ignore_loaded_certificates: true,
    skip: ['*.shop.com', '10.0.0.1', 'intranet', 'shop.internal'],
  });
  assert.match(JSON.stringify(routes[1]), /"host":\["shop\.com"\].*"10\.0\.0\.2:80".*"\[fd00::3\]:80"/);
});

test('without a route, Caddy listens nowhere', () => {
  assert.deepEqual(desiredServer({ ...table, listen: secure, routes: [] }, { listen: secure }, []).listen, []);
});

test('without port 443 Caddy orders nothing and redirects nothing, but passes challenges on', () => {
  const write = JSON.stringify(planCaddy(serving({ listen: [':80'] })).actions);
  assert.match(write, /"automatic_https":\{"disable":true\}.*acme-challenge/);
  assert.doesNotMatch(write, /issuers|Location/);
});

test('the ACME server is written together with the routes, and again when its roots change', () => {
  const withRoots = (roots: string): IngressTable => ({
    ...table,
    https: {
      hosts: table.https?.hosts ?? [],
      peers: [],
      acme: { directory: 'https://ca.internal/dir', roots_pem: roots },
    },
  });
  const first = serving({ listen: secure, table: withRoots('one') });
  const [write] = planCaddy(first).actions;
  assert.ok(write?.kind === 'put_routes');
  assert.match(
    JSON.stringify(write.value),
    /"Location".*"ca":"https:\/\/ca\.internal\/dir".*"trusted_roots_pem_files":\["\/roots\.pem"\]/,
  );
  const done = applied(first, write);
  assert.deepEqual(planCaddy(done).actions, []);
  const [again] = planCaddy({ ...done, caddy: { ...done.caddy, table: withRoots('two') } }).actions;
  assert.equal(again?.kind === 'put_routes' && again.acmeRoots, 'two');
});

test('an external Caddy keeps its own settings for certificates', () => {
  const theirs = { apps: { tls: { automation: {} } } };
  const [write] = planCaddy(
    serving({ mode: 'external', listen: secure, running: { known: true, value: theirs } }),
  ).actions;
  assert.equal(write?.kind === 'put_routes' && write.path, 'apps/http/servers/photoncloud');
});

test('a request that a trusted proxy received over HTTPS is not redirected', () => {
  const { routes } = desiredServer({ ...table, proxies: { trusted_proxies: ['192.0.2.1'] } }, { listen: secure }, []);
  assert.partialDeepStrictEqual(
    routes.find((route) => JSON.stringify(route).includes('Location')),
    { match: [{ not: [{ remote_ip: { ranges: ['192.0.2.1'] }, header: { 'X-Forwarded-Proto': ['https'] } }] }] },
  );
});

const wiki = { host: 'shop.internal', tls: 'secret', secret: { scope: 'shop', name: 'cert' } } as const;
const withSecret: IngressTable = {
  ...table,
  https: { hosts: [{ host: 'shop.com', tls: 'acme' }, wiki], peers: [] },
  secrets: [{ ...wiki.secret, version: 'two' }],
};
const cached = (more: Partial<RouteCertificate> = {}) =>
  new Map([
    [
      'shop/tls:cert',
      JSON.stringify({ certificate: 'CERT', key: 'KEY', names: [wiki.host], isTrusted: false, ...more }),
    ],
  ]);
const writeOf = (snapshot: NodeSnapshot) => planCaddy(snapshot).actions.find(({ kind }) => kind === 'put_routes');

test('Caddy keeps a certificate that a restarted agent has not fetched again, until its route is gone', () => {
  const first = serving({ listen: secure, table: withSecret, secrets: cached() });
  const done = applied(first, writeOf(first) ?? assert.fail());
  const restarted = { ...done, caddy: { ...done.caddy, secrets: new Map<string, string>() } };
  assert.deepEqual(
    planCaddy(restarted).actions.map(({ kind }) => kind),
    ['fetch_route_secret'],
  );
  assert.doesNotMatch(
    JSON.stringify(writeOf({ ...restarted, caddy: { ...restarted.caddy, table } }) ?? assert.fail()),
    /KEY/,
  );
});

test('a host gets a 503 instead of the redirect until the write that loads its certificate, unless Caddy is external', () => {
  const onlyWiki = { ...withSecret, https: { hosts: [wiki], peers: [] } };
  // Each proxy also has a page with the status 503, for an app that is down.
  const withoutPages = (config: unknown): string =>
    JSON.stringify(config, (key, value: unknown) => (key === 'handle_response' ? undefined : value));
  const answersOf = (change: Partial<CaddySnapshot>) =>
    withoutPages(writeOf(serving({ listen: secure, table: onlyWiki, behindSinceMs: -60_000, ...change }))).match(
      /503|308|KEY/g,
    );
  assert.deepEqual(answersOf({}), ['503', '308']);
  assert.deepEqual(answersOf({ secrets: cached() }), ['308', 'KEY']);
  assert.doesNotMatch(withoutPages(desiredServer(withSecret, { listen: secure }, [])), /503/);
});

test('a certificate that also names a host with tls acme is loaded only if clients trust it', () => {
  for (const isTrusted of [true, false]) {
    const snapshot = serving({
      listen: secure,
      table: withSecret,
      secrets: cached({ names: [wiki.host, 'shop.com'], isTrusted }),
    });
    assert.equal(JSON.stringify(writeOf(snapshot)).includes('KEY'), isTrusted);
    assert.equal(certificateProblem(snapshot, wiki) === undefined, isTrusted);
  }
});

test('an internal certificate is replaced a month before its expiry, and after a change of the CA', () => {
  const base = serving({
    table: { ...table, https: { hosts: [{ host: 'intranet', tls: 'internal' }], peers: [], internal_ca: 'new' } },
  });
  const issues = (days: number, ca: string): number => {
    const id = {
      scope: '_cluster',
      name: 'tls:intranet',
      version: internalVersion(base.nowMs + days * 86_400_000, ca),
    };
    const snapshot = { ...base, secrets: { ...base.secrets, cached: [id] } };
    assert.deepEqual(keptSecrets(snapshot, []), [id]);
    return planRouteSecrets(snapshot).length;
  };
  assert.deepEqual([issues(31, 'new'), issues(29, 'new'), issues(31, 'old')], [0, 1, 1]);
});

test('a challenge for the dashboard reaches only control-plane machines, and without roots Caddy passes no request on', () => {
  const hosts = ['shop.com', 'cloud.com'].map((host) => ({ host, tls: 'acme' as const }));
  const dashboard = { host: 'cloud.com', ip: '192.0.2.1', port: 7443, peers: ['192.0.2.2'] };
  const served = {
    revision: 1,
    listen: [],
    routes: [],
    dashboard,
    https: { hosts, peers: ['192.0.2.2', '192.0.2.3'] },
  };
  const { routes } = desiredServer(
    served,
    { listen: [':80', ':443'], files, running: { known: true, value: undefined } },
    [],
  );
  const dialed = (host: string) =>
    routes.flatMap(
      (route) => (JSON.stringify(route).includes(host) && JSON.stringify(route).match(/192[\d.:]+/g)) || [],
    );
  assert.deepEqual(dialed('shop.com'), ['192.0.2.2:80', '192.0.2.3:80']);
  assert.deepEqual(dialed('cloud.com'), ['192.0.2.2:80']);
});

const unusableOf = (snapshot: NodeSnapshot) =>
  unusableCertificates(snapshot, withSecret, desiredPems(withSecret, snapshot.caddy));

test('a host is reported until it has a current certificate with its name', () => {
  const unusableWith = (secrets: Map<string, string>) =>
    unusableOf(serving({ listen: secure, table: withSecret, secrets }));
  assert.deepEqual(unusableWith(new Map()), [{ host: wiki.host, problem: 'it has not arrived yet' }]);
  assert.deepEqual(unusableWith(cached({ names: ['other.com'] })), [
    { host: wiki.host, problem: 'secret/shop/cert is for other names' },
  ]);
  assert.deepEqual(unusableWith(cached({ notAfterMs: -1 })), [{ host: wiki.host, problem: 'it has expired' }]);
  assert.deepEqual(unusableWith(cached({ notAfterMs: 2 ** 50 })), []);
});

test('a host is not reported while its previous certificate serves: after a failed renewal, or a restart of the agent', () => {
  const first = serving({ listen: secure, table: withSecret, secrets: cached() });
  const done = applied(first, writeOf(first) ?? assert.fail());
  const waits = new Map([
    ['route-secret/shop/tls:cert', { remainingMs: 1, code: 'invalid_argument', message: 'it has no key', failures: 1 }],
  ]);
  assert.equal(certificateProblem({ ...done, waits }, wiki), 'secret/shop/cert: it has no key');
  assert.deepEqual(unusableOf({ ...done, waits }), []);
  assert.deepEqual(unusableOf({ ...done, caddy: { ...done.caddy, secrets: new Map() } }), []);
});

test('the first route without usable accounts does not hide the others', () => {
  const routes = table.routes
    .slice(0, 3)
    .map((route, at) => ({ ...route, stack: 'shop', basic_auth: at === 1 ? 'good' : 'bad' }));
  const secrets = new Map([
    ['shop/bad', 'sesame'],
    ['shop/good', `anna:$2b$04$${'a'.repeat(53)}`],
  ]);
  const { details } = accountsProblem(serving({ table: { ...table, routes }, secrets }).caddy) ?? assert.fail();
  assert.deepEqual([details.host, details.others], ['shop.com', ['shop.internal']]);
});

test('hundreds of unusable routes of one service do not hide those of other services', () => {
  const routeOf = (service: string, id: string) => ({ ...(table.routes[0] ?? assert.fail()), id, host: id, service });
  const many = Array.from({ length: 200 }, (_, at) => ({ ...routeOf('many', `many-${at}`), basic_auth: 'none' }));
  const secured = routeOf('secured', 'secured');
  const locked = { ...routeOf('locked', 'locked'), basic_auth: 'none' };
  const https = { hosts: [...many, secured].map(({ host }) => ({ host, tls: 'internal' as const })), peers: [] };
  const large = { ...table, https, routes: [...many, secured, locked, routeOf('plain', 'plain')] };

  const report = reportUnusable(serving({ table: large }), large, true);
  assert.deepEqual(report.unusable_routes, ['many-199', 'secured', 'locked']);
  assert.equal(report.unusable_certificates?.length, 64);
});
